package maintenance

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const tightQuota = 1_000_000

func withoutRecovery() cluster.Option {
	return cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace = false })
}

// A client that is refused must find the alarm at once, and the alarm must not return after the client has disarmed it.
func TestAlarmComesBeforeTheRefusal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(tightQuota), withoutRecovery())
		m := c.Follower()
		c.SlowLink(m, c.Leader(), 20*time.Millisecond, 0)
		for range 2 {
			if _, err := m.Client().Put(t.Context(), "k", strings.Repeat("x", tightQuota)); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Fatal(err)
			}
			if len(m.Server().Alarms()) != 1 {
				t.Fatal("the put was refused before the alarm was raised")
			}
			c.Disarm()
		}
		time.Sleep(10 * time.Second)
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("after the disarm: %v", alarms)
		}
	})
}

// The files grow beyond the quota only after the disarm, when an earlier put is committed. Only a later put may raise the alarm again.
func TestEarlierGrowthRaisesNoAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(tightQuota), withoutRecovery(),
			cluster.Configure(func(c *config.Config) { c.BackendBatchInterval = 5 * time.Second }))
		roomy := c.Member(0)
		roomy.SetQuota(10 * tightQuota)
		put := func(m *cluster.Member, key string) error {
			_, err := m.Client().Put(t.Context(), key, strings.Repeat("x", tightQuota))
			return err
		}
		if err := put(roomy, "a"); err != nil {
			t.Fatal(err)
		}
		if err := put(c.Member(1), "b"); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatal(err)
		}
		c.Disarm()
		time.Sleep(10 * time.Second)
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Fatalf("after the disarm: %v", alarms)
		}
		if err := put(roomy, "c"); err != nil {
			t.Fatal(err)
		}
		c.Wait("both full members to raise the alarm", func() bool { return len(c.Alarms()) == 2 })
	})
}

// The leader's alarm is disarmed while the alarm of a follower is on its way to the leader. No alarm may remain.
func TestDisarmOvertakesAnAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const latency = 200 * time.Millisecond
		c := cluster.Start(t, cluster.Quota(tightQuota), withoutRecovery())
		leader, m := c.Leader(), c.Follower()
		refused := func(m *cluster.Member) {
			if _, err := m.Client().Put(t.Context(), "k", strings.Repeat("x", tightQuota)); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Error(err)
			}
		}
		refused(leader)
		c.SlowLink(m, leader, latency, 0)
		var put sync.WaitGroup
		put.Go(func() { refused(m) })
		time.Sleep(latency * 5 / 2) // the follower needs one round trip to catch up before it proposes
		disarmed, err := leader.Client().AlarmDisarm(t.Context(), &clientv3.AlarmMember{})
		put.Wait()
		if err != nil || len(disarmed.Alarms) != 1 {
			t.Fatalf("disarmed %v, %v; want only the alarm of the leader", disarmed, err)
		}
		time.Sleep(time.Second)
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("after the disarm: %v", alarms)
		}
	})
}

// Tools read the size in use after a compaction, to decide whether to defragment. No further write may be needed.
func TestSizeInUseOfAnIdleMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		// The first compaction grows the file, and so ends with a further commit. The second one finds free pages.
		// The third one deletes large values.
		for _, round := range []struct{ puts, bytes int }{{40, 10_000}, {20, 10_000}, {20, 100_000}} {
			var rev int64
			for range round.puts {
				rev = c.Put("k", strings.Repeat("x", round.bytes))
			}
			if _, err := c.Client().Compact(t.Context(), rev, clientv3.WithCompactPhysical()); err != nil {
				t.Fatal(err)
			}
			if s := c.Member(0).Status(); s.DbSizeInUse > s.DbSize/4 {
				t.Errorf("after %+v, %d of %d bytes are in use", round, s.DbSizeInUse, s.DbSize)
			}
		}
	})
}

// A defragmentation makes room while a put waits to raise the alarm. The put must succeed, and no alarm may be raised.
func TestRoomIsMadeBeforeTheAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(tightQuota), withoutRecovery())
		var rev int64
		for range 5 {
			rev = c.Put("k", strings.Repeat("x", tightQuota/10))
		}
		c.Compact(rev)
		time.Sleep(time.Second)
		m := c.Follower()
		c.Partition(m)
		c.Wait("the member to lose its leader", func() bool { return m.Status().Leader == 0 })
		put := make(chan error, 1)
		go func() {
			_, err := m.Client().Put(t.Context(), "k", strings.Repeat("x", tightQuota*6/10))
			put <- err
		}()
		time.Sleep(10 * time.Millisecond)
		m.Defrag()
		c.Heal()
		if err := <-put; err != nil {
			t.Errorf("%v; alarms: %v", err, c.Alarms())
		}
	})
}

// etcdctl waits for 5 s. Without a leader, it must get the refusal in time. With a slow leader, the alarm still comes first.
func TestWaitForTheAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(tightQuota), withoutRecovery(), cluster.Heartbeat(time.Second))
		m := c.Follower()
		refused := func() {
			t.Helper()
			start := time.Now()
			_, err := m.Client().Put(t.Context(), "k", strings.Repeat("x", tightQuota))
			if took := time.Since(start); !errors.Is(err, rpctypes.ErrNoSpace) || took > 4500*time.Millisecond {
				t.Fatalf("after %v: %v", took, err)
			}
		}
		c.SlowLink(m, c.Leader(), 900*time.Millisecond, 0)
		refused()
		if len(m.Server().Alarms()) != 1 {
			t.Fatal("the put was refused before the alarm was raised")
		}
		c.Partition(m)
		c.Wait("the member to lose its leader", func() bool { return m.Status().Leader == 0 })
		refused()
		c.Heal()
	})
}
