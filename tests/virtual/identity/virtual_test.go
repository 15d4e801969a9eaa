package identity

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/models"
	"github.com/upkeep-kv/upkeep/tests/models/members"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestLostLog checks in virtual time that a member that has lost its log does not vote. The leader and one follower
// acknowledge a write while the other follower is down. Then the directory of the first follower is emptied or replaced
// with an old copy, and only the two followers start.
//
// The test also records the steps of all members. The model in tests/models/lost_log.pml must allow the same steps.
func TestLostLog(t *testing.T) {
	const emptied, stopped, running = "emptied", "copied before its last start", "copied while it ran"
	for _, name := range []string{emptied, stopped, running} {
		t.Run(name, func(t *testing.T) {
			var recording models.Recorder
			var number uint64
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, append(members.Recorded(&recording), cluster.Heartbeat(5*time.Second))...)
				leader := c.Leader()
				var followers []*cluster.Member
				for _, m := range c.Members() {
					if m != leader {
						followers = append(followers, m)
					}
				}
				away, lost := followers[0], followers[1]
				id := lost.Server().ID()
				number = recording.Number(id)
				step := func(kind string) { recording.Step(models.Step{Kind: kind, Member: id}) }
				time.Sleep(2 * time.Minute) // until all members have published how far their logs reach, and are idle
				image := filepath.Join(t.TempDir(), "image")
				if name == running {
					copyDir(t, lost.DataDir(), image)
					step(models.Copied)
					c.Put("later", "1")
					time.Sleep(2 * time.Minute) // until the member has published how far its log reaches
				} else {
					lost.Stop()
					copyDir(t, lost.DataDir(), image)
					if name == stopped {
						step(models.Copied)
					}
					lost.Restart()
					time.Sleep(5 * time.Second) // a member publishes how far its log reaches right after a start
				}
				away.Stop()
				c.Put("acknowledged", "1")
				lost.Stop()
				leader.Stop()

				if err := os.RemoveAll(lost.DataDir()); err != nil {
					t.Fatal(err)
				}
				if name != emptied {
					copyDir(t, image, lost.DataDir())
				}
				step(models.Replaced)
				lost.Launch()
				away.Launch()
				select {
				case <-lost.Server().Done():
				case <-time.After(time.Minute):
					t.Fatal("the member keeps running without its log")
				}
				if err := lost.Server().Err(); !strings.Contains(err.Error(), "has lost log entries that it had acknowledged") {
					t.Fatal(err)
				}
				step(models.Refused)
				lost.Stop()
				if err := lost.TryStart(); err == nil || !strings.Contains(err.Error(), "has lost log entries that it had acknowledged") {
					t.Fatalf("unexpected error after another start: %v", err)
				}
				leader.Launch()
				away.WaitReady()
				if _, found := c.Get("acknowledged"); !found {
					t.Fatal("an acknowledged write was lost")
				}
				recording.Stop() // the replay does not cover the readmission
				lost.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
				lost.Restart()
				time.Sleep(time.Minute)
				list, err := lost.Client().MemberList(t.Context())
				if err != nil || len(list.Members) != 3 {
					t.Fatal(list, err)
				}
				for _, m := range list.Members {
					if m.IsLearner {
						t.Errorf("member %x was not promoted", m.ID)
					}
				}
			})
			recording.Replay(t, models.LostLog, members.Founded, fmt.Sprint("LOST=", number))
		})
	}
}

// TestStoppedAfterPromotion: a readmitted member stops after its promotion, but before it removes the note which says
// that it must be promoted. The next start removes the note.
func TestStoppedAfterPromotion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m := c.Members()[0]
		if m == c.Leader() {
			m = c.Members()[1]
		}
		m.Stop()
		note := filepath.Join(m.DataDir(), "member", "snap", "rebuild.json")
		if err := os.WriteFile(note, []byte(`{"promote": true}`), 0o600); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		time.Sleep(5 * time.Second)
		if _, err := os.Stat(note); !os.IsNotExist(err) {
			t.Errorf("the member still tries to be promoted: %v", err)
		}
	})
}
