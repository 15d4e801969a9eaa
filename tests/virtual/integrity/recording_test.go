package integrity

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/models"
	"github.com/upkeep-kv/upkeep/tests/models/members"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestReplacedDatabaseFitsModel replaces the database of a member in three ways: by a rebuild, by a rebuild during which the power fails,
// and by an online restore. It records the steps of the member. The model in tests/models/replaced_database.pml must allow the same steps.
func TestReplacedDatabaseFitsModel(t *testing.T) {
	var recording models.Recorder
	var number uint64
	virtual.Test(t, func(t *testing.T) {
		swapped, stay := make(chan struct{}, 1), atomic.Bool{}
		c := cluster.Start(t, append(members.Recorded(&recording, func(_ *cluster.Member, e raftnode.Event) {
			if e.Kind == raftnode.Rebuilt && stay.Load() {
				swapped <- struct{}{}
				// Block the member until the test cuts its power. Otherwise, it could apply entries to the new database before that.
				time.Sleep(time.Second)
			}
		}), cluster.Configure(func(c *config.Config) { c.SnapshotCount, c.SnapshotCatchUpEntries = 4, 1 }))...)
		m := c.Follower()
		number = recording.Number(m.Server().ID())
		put := func(n int) {
			for range n {
				c.Put("k", "v")
			}
		}
		// rebuild starts to rebuild the database of m, and writes to the cluster during the transfer.
		rebuild := func() <-chan error {
			for _, other := range c.Members() {
				if other != m {
					c.SlowLink(other, m, 200*time.Millisecond, 0)
				}
			}
			s, from, done := m.Server(), c.Leader().Server().ID(), make(chan error, 1)
			go func() {
				_, err := s.Rebuild(t.Context(), repair.Options{From: from})
				done <- err
			}()
			put(4)
			return done
		}
		put(3)
		if err := <-rebuild(); err != nil {
			t.Fatal(err)
		}
		stay.Store(true)
		done := rebuild()
		<-swapped
		m.Kill()
		if err := <-done; err == nil {
			t.Error("the rebuild succeeded without power")
		}
		stay.Store(false)
		m.Restart()
		backup := filepath.Join(t.TempDir(), "backup.db")
		m.Snapshot(backup)
		put(2)
		if _, err := m.Server().RestoreOnline(t.Context(),
			restore.Options{Snapshot: backup, Confirm: hashOf(t, backup)}); err != nil {
			t.Fatal(err)
		}
		m.Kill()
		m.Restart()
		if err := <-rebuild(); err != nil {
			t.Fatal(err)
		}
	})
	recording.Replay(t, models.ReplacedDatabase, members.Founded, fmt.Sprint("MEMBER=", number))
}
