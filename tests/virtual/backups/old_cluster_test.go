package backups

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A supervisor repeats the start of old copies. Each time, they have a leader for a moment, which finds that a backup
// is due, and admits machines without data. Neither may let them serve.
func TestOldClusterStaysDownWhenItIsStartedAgain(t *testing.T) {
	for name, emptied := range map[string]int{"all have old copies": 0, "one has no data": 1} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				r := &recovery{T: t, repository: t.TempDir()}
				r.c = cluster.Start(t, cluster.Joined(), backupsTo(r.repository))
				var volumes [][]string
				for _, value := range []string{"old", "new"} {
					r.c.Put("k", value)
					takeFull(r.c)
					r.c.WaitApplied()
					volumes = append(volumes, r.moveAllAway())
					r.mount(volumes[0])
					if value == "old" {
						r.startAll()
					}
				}
				for _, m := range r.c.Members()[:emptied] {
					m.Wipe()
				}
				time.Sleep(time.Hour)
				r.mustNotServeUnderSupervisor()
				r.mount(volumes[1])
				r.startAll()
				expectValue(t, r.c.Leader(), "new")
				takeFull(r.c)
			})
		})
	}
}

func (r *recovery) mustNotServeUnderSupervisor() {
	for _, m := range r.c.Members() {
		m.Run()
	}
	for range 40 {
		time.Sleep(time.Second)
		for _, m := range r.c.Members() {
			if s := m.Server(); s != nil && routine.Closed(s.Ready()) {
				r.Fatalf("%s serves less than its backups have", m.Name)
			}
			if m.Ended() != nil {
				m.Kill()
				m.Run()
			}
		}
	}
	for _, m := range r.c.Members() {
		m.Kill()
	}
}
