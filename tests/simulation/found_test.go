package simulation

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The tests in this file take the steps of seeds that have failed.

// A member starts on a full disk, although it cannot record that its list in --join has changed, or has no such record yet after an upgrade.
func TestStartOnFullDiskAfterChange(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *cluster.Member){
		"list": func(_ *testing.T, m *cluster.Member) {
			m.Reconfigure(func(cfg *config.Config) { cfg.Join = append(cfg.Join, "127.0.9.1") })
		},
		"upgrade": func(t *testing.T, m *cluster.Member) {
			if err := os.Remove(recordOf(m)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				m := c.Follower()
				time.Sleep(time.Second) // until it knows its lineage
				m.Stop()
				change(t, m)
				m.FillDisk()
				m.Run()
				time.Sleep(10 * time.Second)
				m.EmptyDisk()
				m.AwaitReady()
				time.Sleep(10 * time.Second)
				record, err := os.ReadFile(recordOf(m))
				if err != nil || name == "list" && !strings.Contains(string(record), "127.0.9.1") {
					t.Errorf("the record is %s, %v", record, err)
				}
			})
		})
	}
}

// An online restore pauses while it blocks reads. Virtual time must advance although a read is waiting.
func TestReadDuringOnlineRestore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := cluster.Start(t, cluster.Members(1)).Leader()
		client := m.Client()
		for range 20 { // only the check of a large file has pauses
			if _, err := client.Put(t.Context(), "large", strings.Repeat("x", 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		restored := make(chan error, 1)
		go func() {
			_, err := m.Server().RestoreOnline(t.Context(), restore.Options{ToRevision: m.Server().Revision() - 1})
			restored <- err
		}()
		for len(restored) == 0 {
			if _, err := client.Get(t.Context(), "small", clientv3.WithSerializable()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond / 2)
		}
		if err := <-restored; err != nil {
			t.Fatal(err)
		}
	})
}

func recordOf(m *cluster.Member) string {
	return filepath.Join(m.DataDir(), "member", "snap", "lineage.json")
}

// A leader appends the revocation of an expired lease, and fails before it is committed. The next leader must not renew
// this lease before it has applied the revocation.
func TestRenewalOvertakesRevocationOfFormerLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.MoveLeader(c.Member(0))
		lease, err := c.Client().Grant(t.Context(), 3)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2800 * time.Millisecond)
		c.Mute(c.Member(1), c.Member(0))
		c.Mute(c.Member(2), c.Member(0))
		c.SlowLink(c.Member(1), c.Member(2), 20*time.Millisecond, 0)
		time.Sleep(400 * time.Millisecond)
		c.Member(0).Kill()
		resp, err := c.NewLeader(c.Member(0)).Client().KeepAliveOnce(t.Context(), lease.ID)
		if !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			t.Errorf("the renewal returns %v, %v", resp, err)
		}
	})
}

// No log is kept on the disk for a member that lags, and more entries are written during each transfer than usually
// stay in memory. The member must still catch up.
func TestSlowTransfersEnd(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 10, 3, -1
		}))
		c.MoveLeader(c.Member(0))
		m := c.Member(2)
		m.Stop()
		m.SlowDisk(500 * time.Millisecond)
		for i := range 300 {
			c.Put("k", "v")
			if time.Sleep(100 * time.Millisecond); i == 30 {
				m.Launch()
			}
		}
		if !isReady(m) {
			t.Error("the member does not serve clients")
		}
	})
}

// The member that runs a restore misses its command, and receives the restored state instead. Its task must end before
// the leader gives up on it and starts another one.
func TestRestoreArrivesAsStateTransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		first := c.Put("k", "1")
		c.Put("k", "2")
		c.WaitApplied()
		leader, m, start := c.Leader(), c.Follower(), time.Now()
		missCommand := func(phase string, _, _ int64) {
			if phase == "commit" {
				c.Network().Drop(leader.Host, m.Host)
				time.AfterFunc(500*time.Millisecond, func() {
					c.LoseMessages(leader, m)
					c.Network().HealAll()
				})
			}
		}
		options := restore.Options{ToRevision: first, Report: missCommand}
		_, err := m.Server().RestoreOnline(t.Context(), options)
		if value, _ := c.Get("k"); value != "1" || err == nil || time.Since(start) > 20*time.Second {
			t.Errorf("after %v, k is %q, and the restore returns %v", time.Since(start), value, err)
		}
	})
}

// Both members have left the addresses in --initial-cluster, and m0 has taken that of m1. If m0 dials this address for
// m1, it reaches itself. It must go on to the address from which m1 calls.
func TestMovesOntoFormerAddresses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2))
		m0, m1 := c.Member(0), c.Member(1)
		for _, move := range []struct {
			m  *cluster.Member
			to string
		}{{m1, "127.0.9.1"}, {m0, m1.Host}, {m1, m0.Host}} {
			move.m.Stop()
			move.m.Host = move.to
			move.m.Restart()
			_, err := move.m.Client().MemberUpdate(t.Context(), move.m.Server().ID(), []string{move.m.PeerURL()})
			if err != nil {
				t.Fatal(err)
			}
			c.WaitApplied()
		}
	})
}

// The disk of a member fills up as its backup begins. The task must end, because all other maintenance waits for it.
func TestBackupEndsOnFullDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &run{t: t, rng: rand.New(rand.NewPCG(1, 1)), pace: pace{heartbeat: swarmHeartbeat, length: time.Minute}}
		fill := func(m *cluster.Member, _ raftnode.Event) {
			if s := m.Server(); s != nil && s.Revision() > 1 && s.Maintenance().GetOpen().GetKind() == schedulepb.Kind_BACKUP {
				m.FillDisk()
			}
		}
		c := cluster.Start(t, append(r.useRepository(), cluster.Members(1), cluster.Events(fill))...)
		defer c.Member(0).Kill()
		c.Put("k", "v")
		c.Wait("the backup to fail", func() bool {
			return strings.Contains(c.Member(0).Maintenance().String(), "cannot commit to its database")
		})
	})
}

// A member with --join is removed while it fetches a database. It must join again, although the transfer has taken
// longer than it waits for the other members.
func TestRemovedDuringRebuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.LogSegments(16<<10), cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 6, 2, -1 // the log cannot replace the file
		}))
		for range 30 {
			c.Put("k", strings.Repeat("x", 100<<10))
			time.Sleep(time.Second) // so that the members commit, and release the start of their logs
		}
		m := c.Follower()
		id := m.Server().ID()
		m.Stop()
		if err := os.Remove(m.DatabaseFile()); err != nil {
			t.Fatal(err)
		}
		c.NarrowLink(m, 100<<10)
		m.Run()
		time.Sleep(10 * time.Second) // the transfer has begun, and takes about 30 s for these 3 MB
		if _, err := c.Leader().Client().MemberRemove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		c.WaitFor(5*time.Minute, "the member to join again", func() bool { return isReady(m) || m.Ended() != nil })
		if err := m.Ended(); err != nil {
			t.Fatal(err)
		}
	})
}

// A step takes from a leader the log that records its term. The invariants must not blame the member for that, and the
// machine must join again with a new ID, so that it cannot win the term a second time.
func TestLeaderLosesItsTerm(t *testing.T) {
	for name, lose := range map[string]func(*year, *cluster.Member){
		"old disk":   (*year).useOldDisk,
		"empty disk": (*year).wipe,
		"no log":     (*year).removeLog,
	} {
		t.Run(name, func(t *testing.T) {
			j := openJournal(t)
			virtual.Test(t, func(t *testing.T) {
				y := newRun(t, yearAt, j, newStates()).startYear(yearAt)
				m := y.other(y.c.Leader())
				y.crash(m) // copies the disk
				y.switchOn(m)
				y.awaitRecovery()
				y.c.MoveLeader(m)
				id := m.Server().ID()

				y.crash(m)
				lose(y, m)
				y.switchOn(m)
				y.awaitRecovery()
				if m.Server().ID() == id {
					t.Errorf("%s has kept its ID, %x", m.Name, id)
				}
			})
		})
	}
}
