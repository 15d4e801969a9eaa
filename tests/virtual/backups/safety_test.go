package backups

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot/safety"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// restoreBesideWrite restores revision rev through m. Just before the command is proposed, k gets the value "last".
func restoreBesideWrite(ctx context.Context, m *cluster.Member, rev int64) (restore.Result, error) {
	client := m.NewClient()
	return m.Server().RestoreOnline(ctx, restore.Options{ToRevision: rev, Report: func(phase string, _, _ int64) {
		if phase == "commit" {
			_, _ = client.Put(ctx, "k", "last") // the caller looks for the value
		}
	}})
}

func TestSafetySnapshotHasTheLastWrite(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m := c.Follower()
		result, err := restoreBesideWrite(t.Context(), m, c.Put("k", "first"))
		check(t, err)
		if got := valueIn(t, result.SafetySnapshot); got != "last" {
			t.Errorf("the safety snapshot has the value %q", got)
		}
		for _, other := range c.Members() {
			if saved := safetySnapshots(t, other); (len(saved) == 1) != (other == m) {
				t.Errorf("after a restore through %s, %s has %v", m.Name, other.Name, saved)
			}
		}
		c.Restore(result.SafetySnapshot)
		if got, _ := c.Get("k"); got != "last" {
			t.Errorf("after the restore was undone, k is %q", got)
		}
	})
}

// The power fails at each sync from the proposal on. The last write must be in the cluster or in the safety snapshot.
func TestSafetySnapshotSurvivesPowerCuts(t *testing.T) {
	for at, completed := 0, false; !completed; at++ {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, cluster.Members(1), cluster.LosePages())
			m, rev := c.Member(0), c.Put("k", "first")
			s, client := m.Server(), m.NewClient()
			ctx, cancel := context.WithCancel(t.Context())
			written, ended := make(chan struct{}), make(chan error)
			syncs := 0
			failed := m.CutPowerAt(uint64(at), func(string) bool {
				select {
				case <-written:
					syncs++
				default:
				}
				return syncs > at
			})
			go func() {
				_, err := s.RestoreOnline(ctx, restore.Options{ToRevision: rev, Report: func(phase string, _, _ int64) {
					if phase == "commit" {
						_, _ = client.Put(ctx, "k", "last") // the power cannot fail yet
						close(written)
					}
				}})
				ended <- err
			}()
			select {
			case <-failed:
				cancel()
				m.Kill()
				<-ended
			case err := <-ended:
				cancel()
				m.Kill()
				completed = err == nil && syncs <= at
			}
			m.Restart()
			if got, _ := c.Get("k"); got == "last" {
				return
			}
			c.Wait("the safety snapshot to be complete", func() bool { return len(safetySnapshots(t, m)) == 1 })
			if got := valueIn(t, safetySnapshots(t, m)[0]); got != "last" {
				t.Errorf("after a cut at sync %d, the safety snapshot has the value %q", at, got)
			}
		})
		completed = completed || t.Failed()
	}
}

func TestOnlyTheNewestSafetySnapshotsStay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		var saved []string
		for range safety.Kept + 2 {
			time.Sleep(time.Second)
			result, err := restoreBesideWrite(t.Context(), m, c.Put("k", "first"))
			check(t, err)
			if saved = append(saved, result.SafetySnapshot); len(saved) == 1 {
				saved[0] = strings.Replace(saved[0], "before-restore", "a-keeper", 1)
				check(t, os.Rename(result.SafetySnapshot, saved[0]))
			}
		}
		if got, want := safetySnapshots(t, m), slices.Delete(saved, 1, 2); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}

		m.LeaveOnDisk(reserve.Warning / 2)
		c.Wait("the status to name the safety snapshots", func() bool {
			status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
			return err == nil && strings.Contains(strings.Join(status.Problems, "\n"), "safety snapshots take")
		})
	})
}

func TestForcingContinuesWithoutRoomForTheHistory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		for range 8 {
			c.Put("k", strings.Repeat("v", 1<<20))
		}
		m.Stop()
		m.LeaveOnDisk(reserve.Growth + 4<<20)
		m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
		m.Restart()
		rev := c.Put("k", "after")
		if saved := safetySnapshots(t, m); rev < revision.DefaultBump || len(saved) > 0 {
			t.Errorf("the member continues at revision %d, with the safety snapshots %v", rev, saved)
		}
		m.Restart() // the flag is forgotten
		if next := c.Put("k", "later"); next != rev+1 {
			t.Errorf("after a restart, revision %d follows %d", next, rev)
		}
	})
}

// A lone member that has lost its database rebuilds it from its log, and so applies the forcing again.
func TestForcingIsReplayed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		c.Put("k", "before")
		m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
		rev := c.Put("k", "after")
		m.Stop()
		check(t, os.Remove(filepath.Join(m.DataDir(), "member", "snap", "db")))
		m.Restart()
		if next, saved := c.Put("k", "later"), safetySnapshots(t, m); next != rev+1 || len(saved) != 1 {
			t.Errorf("revision %d follows %d, and the safety snapshots are %v", next, rev, saved)
		}
	})
}
