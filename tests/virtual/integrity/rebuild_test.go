package integrity

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// startLoad starts writers on all members.
func startLoad(c *cluster.Cluster, t *testing.T) *writes.Counters {
	var clients []*clientv3.Client
	for _, m := range c.Members() {
		clients = append(clients, m.NewClient())
	}
	return writes.StartCounters(t, 4, 25*time.Millisecond, clients...)
}

func sameHashes(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.WaitApplied()
	c.Wait("equal hashes", func() bool {
		var first uint32
		for i, m := range c.Members() {
			h, err := m.Server().HashKV(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				first = h.Hash
			}
			if h.Hash != first {
				return false
			}
		}
		return true
	})
}

// TestRebuild flips a bit in the database of a member, and replaces the database without a restart. Meanwhile, clients
// write, watch, and hold a lease. All acknowledged writes must be kept, and the watcher must receive every event
// exactly once.
func TestRebuild(t *testing.T) {
	for _, who := range []string{"follower", "leader"} {
		t.Run(who, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Heartbeat(5*time.Second), periodic(time.Minute))
				fill(c)
				for i := range 20 {
					c.Put(fmt.Sprint("k", i), fmt.Sprint("precious-", i, "."))
				}
				c.WaitApplied()
				m := c.Follower()
				diverge(m, "precious-7.")
				if who == "leader" {
					c.MoveLeader(m)
				}
				before := m.Server()
				watched := m.Watch(&pb.WatchCreateRequest{Key: []byte(writes.Key(0))})
				l := startLoad(c, t)
				time.Sleep(time.Second)

				// The alarm has not been raised yet, so the rebuild must determine which members are undamaged.
				result, err := m.Server().Rebuild(t.Context(), repair.Options{})
				if err != nil {
					t.Fatal(err)
				}
				if result.From == 0 || result.From == m.Server().ID() || result.Hash == 0 {
					t.Errorf("%+v", result)
				}
				time.Sleep(time.Second)
				l.Stop()
				for _, m := range c.Members() {
					l.Check(m.Name, m.Client())
				}
				if m.Server() != before {
					t.Error("the member has restarted")
				}
				sameHashes(t, c)
				last := l.Last(0)
				next := int64(1)
				for next <= last {
					resp, err := watched.Next()
					if err != nil {
						t.Fatal(err)
					}
					for _, ev := range resp.Events {
						var n int64
						fmt.Sscan(string(ev.Kv.Value), &n)
						if n != next {
							t.Fatalf("the watcher must receive %d next, but received %d", next, n)
						}
						next++
					}
				}
				m.Restart()
				sameHashes(t, c)
			})
		})
	}
}

// TestRebuildDisarms checks that a rebuild after an alarm also disarms the alarm, so that writes succeed again.
func TestRebuildDisarms(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), periodic(time.Minute))
		fill(c)
		c.Put("k", "precious")
		c.WaitApplied()
		m := c.Follower()
		diverge(m, "precious")
		m.WaitAlarm(pb.AlarmType_CORRUPT, false)
		c.WaitFor(3*time.Minute, "the alarm", func() bool { return len(corruptAlarms(c)) == 1 })
		result, err := m.Server().Rebuild(t.Context(), repair.Options{Disarm: true})
		if err != nil || !result.Disarmed {
			t.Fatalf("%+v, %v", result, err)
		}
		m.WaitAlarm(pb.AlarmType_CORRUPT, false)
		c.Put("k", "again")
		sameHashes(t, c)
	})
}

// TestRebuildAppliesAgain checks that entries that are committed during the transfer of the database are applied again
// to the new database, including leases, compactions and membership changes.
func TestRebuildAppliesAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		fill(c)
		var rev int64
		for i := range 100 {
			rev = c.Put(fmt.Sprint("k", i), fmt.Sprint("precious-", i, "."))
		}
		c.WaitApplied()
		m := c.Follower()
		m.DamageValue("precious-7.")
		other := c.Leader()
		cli := other.NewClient()
		// Slow links make the transfer take long enough for all the changes below.
		for _, from := range c.Members() {
			if from != m {
				c.SlowLink(from, m, 200*time.Millisecond, 0)
			}
		}
		done := make(chan error, 1)
		go func() {
			_, err := m.Server().Rebuild(t.Context(), repair.Options{})
			done <- err
		}()
		lease, err := cli.Grant(t.Context(), 600)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 60 {
			if _, err := cli.Put(t.Context(), fmt.Sprint("l", i), "x", clientv3.WithLease(lease.ID)); err != nil {
				t.Fatal(err)
			}
			if i == 30 {
				if _, err := cli.Compact(t.Context(), rev-50); err != nil {
					t.Fatal(err)
				}
			}
			if i == 40 {
				if _, err := cli.MemberAddAsLearner(t.Context(), []string{"http://127.9.9.9:2380"}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		c.WaitApplied()
		ttl, err := m.Client().TimeToLive(t.Context(), lease.ID, clientv3.WithAttachedKeys())
		if err != nil || len(ttl.Keys) != 60 {
			t.Fatalf("%d keys of the lease, %v", len(ttl.Keys), err)
		}
		members, err := m.Client().MemberList(t.Context())
		if err != nil || len(members.Members) != 4 {
			t.Fatalf("%v, %v", members, err)
		}
		sameHashes(t, c)
		c.Put("k", "goes on")
		m.Kill()
		m.Restart()
		sameHashes(t, c)
	})
}

func TestRebuildRefusals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		alone := cluster.Start(t, cluster.Members(1))
		_, err := alone.Member(0).Server().Rebuild(t.Context(), repair.Options{})
		if err == nil || !strings.Contains(err.Error(), "restore a backup") {
			t.Errorf("rebuild of a single member: %v", err)
		}
	})
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2))
		fill(c)
		c.Put("k", "precious")
		c.WaitApplied()
		m, sound := c.Follower(), c.Leader()
		diverge(m, "precious")
		if _, err := m.Server().Rebuild(t.Context(), repair.Options{}); err == nil ||
			!strings.Contains(err.Error(), "majority") {
			t.Errorf("rebuild of one of two members that differ: %v", err)
		}
		if _, err := m.Server().Rebuild(t.Context(), repair.Options{From: m.Server().ID()}); err == nil {
			t.Error("the member was rebuilt from its own database")
		}
		if _, err := m.Server().Rebuild(t.Context(), repair.Options{From: sound.Server().ID()}); err != nil {
			t.Errorf("rebuild from a given member: %v", err)
		}
		sameHashes(t, c)
	})
}

// TestRebuildWithKills kills the member that is being rebuilt, or the one that sends its database. No data may be lost,
// and the next rebuild must succeed.
func TestRebuildWithKills(t *testing.T) {
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
				fill(c)
				for j := range 50 {
					c.Put(fmt.Sprint("k", j), fmt.Sprint("precious-", j, ".", strings.Repeat("v", 1000)))
				}
				c.WaitApplied()
				m, source := c.Follower(), c.Leader()
				m.DamageValue("precious-7.")
				for _, other := range c.Members() {
					if other != m {
						c.SlowLink(other, m, 20*time.Millisecond, 0)
					}
				}
				done := make(chan error, 1)
				s, from := m.Server(), source.Server().ID()
				go func() {
					ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
					defer cancel()
					_, err := s.Rebuild(ctx, repair.Options{From: from})
					done <- err
				}()
				time.Sleep(time.Duration(40+i/2*120) * time.Millisecond)
				victim := []*cluster.Member{m, source}[i%2]
				victim.Kill()
				victim.Restart()
				t.Logf("killed %s; it is the member that is being rebuilt: %v; result: %v", victim.Name, victim == m, <-done)
				if left, _ := filepath.Glob(filepath.Join(m.DataDir(), "member", "snap", "tmp*")); len(left) > 0 {
					t.Errorf("temporary files that were not removed: %v", left)
				}
				if _, err := m.Server().Rebuild(t.Context(), repair.Options{}); err != nil {
					t.Fatal(err)
				}
				c.Put("k", "goes on")
				sameHashes(t, c)
				m.Kill()
				m.Restart()
				sameHashes(t, c)
			})
		})
	}
}
