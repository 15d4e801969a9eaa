package integrity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// hashOf returns the hash of a snapshot, with which a user confirms an online restore.
func hashOf(t *testing.T, path string) string {
	t.Helper()
	info, err := snapshot.Status(t.Context(), path, snapshot.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", info.Hash)
}

// TestOnlineRestore restores a running cluster to the state in a snapshot. Keys and leases must be those of the
// snapshot, while revisions continue to increase. Watchers must be notified that they have missed changes, and the
// members must stay equal, also after a restart.
func TestOnlineRestore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		backup := filepath.Join(t.TempDir(), "backup.db")
		lease, err := c.Client().Grant(t.Context(), 600)
		if err != nil {
			t.Fatal(err)
		}
		c.Put("kept", "old")
		c.Put("deleted", "was here")
		if _, err := c.Client().Put(t.Context(), "leased", "x", clientv3.WithLease(lease.ID)); err != nil {
			t.Fatal(err)
		}
		c.WaitApplied()
		c.Follower().Snapshot(backup)
		c.Put("kept", "new")
		if _, err := c.Client().Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Client().Revoke(t.Context(), lease.ID); err != nil {
			t.Fatal(err)
		}
		before := c.Put("later", "x")
		level := c.Follower().Watch(&pb.WatchCreateRequest{Key: []byte("kept")})
		l := startLoad(c, t)
		time.Sleep(time.Second)

		m := c.Follower()
		options := restore.Options{Snapshot: backup, Confirm: hashOf(t, backup)}
		result, err := m.Server().RestoreOnline(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		l.Stop()
		if result.Revision <= before || result.Members != 3 || result.Hash == 0 {
			t.Errorf("%+v", result)
		}
		if err := snapshot.Verify(t.Context(), result.SafetySnapshot); err != nil {
			t.Errorf("safety snapshot: %v", err)
		}
		for key, want := range map[string]string{"kept": "old", "deleted": "was here", "leased": "x", "later": ""} {
			if got, _ := c.Get(key); got != want {
				t.Errorf("%s is %q, want %q", key, got, want)
			}
		}
		for {
			resp, err := level.Next()
			if err != nil {
				t.Fatal(err)
			}
			if resp.Canceled {
				if resp.CompactRevision != result.Revision {
					t.Errorf("the watcher was cancelled with the compacted revision %d, want %d", resp.CompactRevision, result.Revision)
				}
				break
			}
		}
		if rev := c.Put("kept", "goes on"); rev <= result.Revision {
			t.Errorf("the revision of a new write is %d, want more than %d", rev, result.Revision)
		}
		ttl, err := c.Client().TimeToLive(t.Context(), lease.ID, clientv3.WithAttachedKeys())
		if err != nil || len(ttl.Keys) != 1 {
			t.Errorf("the lease: %+v, %v", ttl, err)
		}
		// A new member gets a state transfer, because the log before the restore can no longer be applied.
		added := c.AddMember(true)
		if resp, err := added.Client().Get(t.Context(), "deleted", clientv3.WithSerializable()); err != nil || len(resp.Kvs) != 1 {
			t.Errorf("on the new member: %v, %v", resp, err)
		}
		sameHashes(t, c)
		for _, m := range c.Members() {
			m.Kill()
			m.Restart()
		}
		sameHashes(t, c)
	})
}

// TestOnlineRestoreToLiveRevision restores a revision that is still in the history, which needs no snapshot.
func TestOnlineRestoreToLiveRevision(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		c.AddMember(true) // learners are restored too
		at := c.Put("k", "good")
		c.Put("k", "bad")
		if _, err := c.Client().Delete(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		result, err := c.Leader().Server().RestoreOnline(t.Context(), restore.Options{ToRevision: at})
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := c.Get("k"); v != "good" || result.Restored != at || result.Members != 4 {
			t.Errorf("k is %q, %+v", v, result)
		}
		c.Put("k", "goes on")
		sameHashes(t, c)
		// The safety snapshot has the state before the restore, so the restore can be undone.
		_, err = c.Follower().Server().RestoreOnline(t.Context(), restore.Options{
			Snapshot: result.SafetySnapshot, Confirm: hashOf(t, result.SafetySnapshot),
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := c.Get("k"); ok {
			t.Error("k exists, although it had been deleted before the restore")
		}
		sameHashes(t, c)
	})
}

func TestOnlineRestoreRefusals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		backup := filepath.Join(t.TempDir(), "backup.db")
		rev := c.Put("k", "v")
		c.Put("k", "w")
		c.WaitApplied()
		c.Follower().Snapshot(backup)
		cut := filepath.Join(t.TempDir(), "cut.db")
		content, err := os.ReadFile(backup)
		if err != nil {
			t.Fatal(err)
		}
		content[len(content)/2] ^= 1
		if err := os.WriteFile(cut, content, 0o600); err != nil {
			t.Fatal(err)
		}
		right := hashOf(t, backup)
		refused := func(o restore.Options, want string) {
			t.Helper()
			_, err := c.Leader().Server().RestoreOnline(t.Context(), o)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v, want %q", o, err, want)
			}
		}
		refused(restore.Options{Snapshot: backup, Confirm: "deadbeef"},
			"the hash given is deadbeef, but that of the snapshot is "+right)
		refused(restore.Options{Snapshot: backup}, "confirm the restore")
		refused(restore.Options{Snapshot: cut, Confirm: right}, "expected sha256")
		refused(restore.Options{Snapshot: backup, Confirm: right, ToRevision: 4711}, "4711")
		refused(restore.Options{ToRevision: 4711}, "does not hold revision 4711")
		refused(restore.Options{ToRevision: rev, Confirm: "deadbeef"}, "deadbeef")
		refused(restore.Options{}, "name a snapshot")
		down := c.Follower()
		down.Stop()
		refused(restore.Options{Snapshot: backup, Confirm: right}, "does not answer")
		down.Restart()
		if v, _ := c.Get("k"); v != "w" {
			t.Errorf("k has the value %q after refused restores", v)
		}
	})
}

// TestOnlineRestoreWithKills kills members at different moments of a restore. They must be equal in the end, and the
// next restore must succeed.
func TestOnlineRestoreWithKills(t *testing.T) {
	for i := range 6 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
				for j := range 50 {
					c.Put(fmt.Sprint("k", j), strings.Repeat("v", 1000))
				}
				c.WaitApplied()
				backup := filepath.Join(t.TempDir(), "backup.db")
				c.Follower().Snapshot(backup)
				c.Put("k1", "later")
				conductor, victim := c.Leader(), c.Members()[i%3]
				// Slow links make the restore take longer, so that the kills hit different steps.
				for _, a := range c.Members() {
					for _, b := range c.Members() {
						if a != b {
							c.SlowLink(a, b, 20*time.Millisecond, 0)
						}
					}
				}
				s := conductor.Server()
				done := make(chan error, 1)
				go func() {
					ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
					defer cancel()
					_, err := s.RestoreOnline(ctx, restore.Options{Snapshot: backup, Confirm: hashOf(t, backup)})
					done <- err
				}()
				time.Sleep(time.Duration(i*150) * time.Millisecond)
				victim.Kill()
				victim.Restart()
				t.Logf("killed the coordinating member: %v; result: %v", victim == conductor, <-done)
				c.Put("k2", "goes on")
				sameHashes(t, c)
				c.Leader()
				options := restore.Options{Snapshot: backup, Confirm: hashOf(t, backup)}
				if _, err := c.Leader().Server().RestoreOnline(t.Context(), options); err != nil {
					t.Fatal(err)
				}
				sameHashes(t, c)
				for _, m := range c.Members() {
					m.Restart()
				}
				sameHashes(t, c)
			})
		})
	}
}

// TestOnlineRestoreIsInTheSchedule checks that a restore is a regular maintenance task: it waits for its turn, reports
// its progress, and has an entry with its result in the history.
func TestOnlineRestoreIsInTheSchedule(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		at := c.Put("k", "good")
		before := c.Put("k", "bad")
		c.WaitApplied()
		var phases []string
		s := c.Follower().Server()
		report := func(phase string, _, _ int64) {
			waits := strings.HasPrefix(phase, "wait: ") // the restore may first have to wait for a comparison of the members
			if !waits && (len(phases) == 0 || phases[len(phases)-1] != phase) {
				phases = append(phases, phase)
			}
			if open := s.Maintenance().Open; phase == "commit" && (open == nil || open.Kind != schedulepb.Kind_RESTORE) {
				t.Errorf("the open task during the restore is %v", open)
			}
		}
		result, err := s.RestoreOnline(t.Context(), restore.Options{ToRevision: at, Report: report})
		if err != nil || result.Before != before {
			t.Fatalf("%+v, %v", result, err)
		}
		got := strings.Join(phases, ", ")
		if !strings.HasPrefix(got, "verify, safety snapshot, prepare, stage on ") || !strings.HasSuffix(got, ", commit, compare") {
			t.Errorf("phases: %s", got)
		}
		time.Sleep(time.Second) // the task ends shortly after RestoreOnline has returned
		for _, m := range c.Members() {
			events := m.Server().MaintenanceEvents(0)
			if len(events) < 2 {
				t.Fatalf("unexpected number of events: %d", len(events))
			}
			begun, ended := events[len(events)-2], events[len(events)-1]
			if begun.Type != schedulepb.Event_BEGUN || !strings.Contains(begun.Reason, fmt.Sprint("its own revision ", at)) {
				t.Errorf("unexpected first event: %v", begun)
			}
			o := ended.Outcome
			if o.GetResult() != schedulepb.Outcome_DONE || o.Hash != result.Hash || !strings.Contains(o.Message, result.SafetySnapshot) ||
				!strings.Contains(o.Message, fmt.Sprintf("were at %d and go on from %d", before, result.Revision)) {
				t.Errorf("unexpected last event: %v", ended)
			}
		}
	})
}

// TestOnlineRestoreGivenUp checks that all members delete their staged files at once when a restore is cancelled. The
// safety snapshot is deleted, too, and so is one that a killed process has left unfinished.
func TestOnlineRestoreGivenUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		at := c.Put("k", "good")
		c.Put("k", "bad")
		c.WaitApplied()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		staged := 0
		m := c.Follower()
		safety := filepath.Join(m.DataDir(), "safety")
		unfinished := filepath.Join(safety, "before-restore-20000101T000000Z-revision-2.db.part")
		if err := errors.Join(os.MkdirAll(safety, 0o700), os.WriteFile(unfinished, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		s := m.Server()
		_, err := s.RestoreOnline(ctx, restore.Options{ToRevision: at, Report: func(phase string, _, _ int64) {
			if strings.HasPrefix(phase, "stage on ") {
				if staged = stagedFiles(c); staged == 2 { // one on this member, and one on another
					cancel()
				}
			}
		}})
		if err == nil || staged != 2 {
			t.Fatalf("the cancelled restore returned %v, with %d staged files", err, staged)
		}
		if n := stagedFiles(c); n != 0 {
			t.Errorf("%d staged files were not deleted", n)
		}
		if left, err := os.ReadDir(safety); err != nil || len(left) > 0 {
			t.Errorf("safety snapshots of a restore that changed nothing: %v, %v", left, err)
		}
		if v, _ := c.Get("k"); v != "bad" {
			t.Errorf("k is %q", v)
		}
		time.Sleep(time.Second)
		events := s.MaintenanceEvents(0)
		if last := events[len(events)-1]; last.Outcome.GetResult() != schedulepb.Outcome_CANCELLED {
			t.Errorf("last event: %v", last)
		}
	})
}

// TestOnlineRestoreRefusedByApply checks that a restore leaves no files if its command is refused because the members have
// changed.
func TestOnlineRestoreRefusedByApply(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		at := c.Put("k", "good")
		c.Put("k", "bad")
		c.WaitApplied()
		time.Sleep(5 * time.Second) // until then, the cluster adds no member
		m := c.Follower()
		report := func(phase string, _, _ int64) {
			if phase == "commit" {
				if _, err := c.Client().MemberAddAsLearner(t.Context(), []string{"http://new:2380"}); err != nil {
					t.Error(err)
				}
			}
		}
		_, err := m.Server().RestoreOnline(t.Context(), restore.Options{ToRevision: at, Report: report})
		if err == nil || !strings.Contains(err.Error(), "the members have changed") {
			t.Errorf("the restore returned %v", err)
		}
		left, err := os.ReadDir(filepath.Join(m.DataDir(), "safety"))
		if n := stagedFiles(c); err != nil || len(left) > 0 || n > 0 {
			t.Errorf("safety snapshots of a restore that changed nothing: %v, %v; staged files: %d", left, err, n)
		}
	})
}

// TestOnlineRestoreNotInTheLog checks restores whose command does not reach the log. They must say that nothing was restored as soon as this
// is certain, and leave no files.
func TestOnlineRestoreNotInTheLog(t *testing.T) {
	for _, test := range []struct {
		name string
		// fail is called when the members have received the database, just before the command is proposed. repair is called 20 s later.
		fail, repair func(c *cluster.Cluster, conductor *cluster.Member)
		leads        bool // the conductor is the leader
		within       time.Duration
		want         string
	}{{
		name: "the log has become plain",
		fail: func(c *cluster.Cluster, conductor *cluster.Member) {
			for _, m := range c.Members() {
				if m != conductor && m != c.Leader() {
					m.Reconfigure(func(cfg *config.Config) { cfg.PlainLog = true })
				}
			}
			c.WaitApplied()
		},
		within: 5 * time.Second, want: "run etcd or were started with --plain-log",
	}, {
		name: "no leader",
		fail: func(c *cluster.Cluster, conductor *cluster.Member) {
			for _, m := range c.Members() {
				if m != conductor {
					m.Stop()
				}
			}
			time.Sleep(3 * time.Second) // until the conductor knows that there is no leader
		},
		repair: func(c *cluster.Cluster, conductor *cluster.Member) {
			for _, m := range c.Members() {
				if m != conductor {
					m.Launch()
				}
			}
		},
		within: 15 * time.Second, want: "there is no leader",
	}, {
		name:   "the leader was replaced",
		fail:   func(c *cluster.Cluster, conductor *cluster.Member) { c.Partition(conductor) },
		repair: func(c *cluster.Cluster, conductor *cluster.Member) { c.Heal() },
		leads:  true, within: 30 * time.Second, want: "did not reach the log",
	}} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				at := c.Put("k", "good")
				c.Put("k", "bad")
				c.WaitApplied()
				m := c.Follower()
				if test.leads {
					m = c.Leader()
				}
				var failed time.Time
				repaired := make(chan struct{})
				report := func(phase string, _, _ int64) {
					if phase != "commit" {
						return
					}
					test.fail(c, m)
					failed = time.Now()
					go func() {
						defer close(repaired)
						if test.repair != nil {
							time.Sleep(20 * time.Second)
							test.repair(c, m)
						}
					}()
				}
				_, err := m.Server().RestoreOnline(t.Context(), restore.Options{ToRevision: at, Report: report})
				took := time.Since(failed)
				if err == nil || !strings.Contains(err.Error(), "nothing was restored: ") || !strings.Contains(err.Error(), test.want) || took > test.within {
					t.Errorf("after %v: %v, want %q within %v", took, err, test.want, test.within)
				}
				<-repaired
				left, err := os.ReadDir(filepath.Join(m.DataDir(), "safety"))
				if staged, _ := filepath.Glob(filepath.Join(m.DataDir(), "member", "snap", "*.restore.db")); err != nil || len(left)+len(staged) > 0 {
					t.Errorf("left over: %v, %v, %v", left, staged, err)
				}
				c.Leader()
				if v, _ := c.Get("k"); v != "bad" {
					t.Errorf("k is %q", v)
				}
			})
		})
	}
}

func stagedFiles(c *cluster.Cluster) (n int) {
	for _, m := range c.Members() {
		files, _ := filepath.Glob(filepath.Join(m.DataDir(), "member", "snap", "*.restore.db"))
		n += len(files)
	}
	return n
}
