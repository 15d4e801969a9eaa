package maintenance

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// While only one of three disks is nearly full, the cluster accepts writes, even if it is the disk of the leader. When a second disk is
// nearly full, the cluster refuses writes, but still accepts requests that free space. When there is clearly enough space again, it disarms
// the alarms.
func TestNearlyFullDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Upkeep(recovers))
		c.Put("k", "v")
		one := c.Leader()
		one.LeaveOnDisk(10 << 20)
		other := c.NewLeader(one)
		for range 10 {
			for _, each := range c.Members() {
				if _, err := each.Client().Put(context.Background(), "more", "v"); err != nil {
					t.Errorf("a put through %s: %v", each.Name, err)
				}
			}
			time.Sleep(time.Second)
		}
		mentions(t, c, "the disk of "+one.Name, "the other members continue without this one")

		other.LeaveOnDisk(10 << 20)
		c.Wait("both members to raise NOSPACE", func() bool { return len(c.Alarms()) == 2 })
		for _, each := range c.Members() {
			if _, err := each.Client().Put(context.Background(), "more", "v"); err == nil || !strings.Contains(err.Error(), "etcdserver: mvcc: database space exceeded") {
				t.Errorf("a put through %s: %v", each.Name, err)
			}
		}
		if got, err := one.Client().Get(context.Background(), "k"); err != nil || len(got.Kvs) != 1 {
			t.Errorf("a read: %v, %v", got, err)
		}
		if _, err := one.Client().Delete(context.Background(), "k"); err != nil {
			t.Errorf("a deletion: %v", err)
		}
		c.Compact(c.Leader().Server().Revision())
		mentions(t, c, "writes are refused because the disk of "+one.Name, one.DataDir(),
			"has 10 MiB of free space and needs 42 MiB more")

		// With 50 MiB of free space, a member would not raise an alarm, but this is not enough to disarm an existing
		// one.
		one.LeaveOnDisk(50 << 20)
		other.LeaveOnDisk(50 << 20)
		time.Sleep(10 * time.Minute)
		if len(c.Alarms()) != 2 {
			t.Errorf("with a little more space, the alarms are %v", c.Alarms())
		}
		// The leader checks the disks at regular intervals. Fill the disks twice, at different points of the interval.
		for range 2 {
			one.LeaveOnDisk(10 << 20)
			other.LeaveOnDisk(10 << 20)
			c.Wait("both members to raise NOSPACE", func() bool { return len(c.Alarms()) == 2 })
			time.Sleep(15 * time.Second)
			one.EmptyDisk()
			other.EmptyDisk()
			c.WaitFor(10*time.Second, "the alarms to be lowered", func() bool { return len(c.Alarms()) == 0 })
		}
		c.Put("again", "v")
		time.Sleep(10 * time.Minute)
		if len(c.Alarms()) != 0 {
			t.Errorf("the alarms are raised again: %v", c.Alarms())
		}
	})
}

// While a member restarts, the others may need a member whose disk is nearly full. The alarm for it ends with the
// shortage, even if the same thing has happened before.
func TestNearlyFullDiskDuringRestarts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		small, restarted := c.Leader(), c.Follower()
		for range 3 {
			restarted.Kill()
			small.LeaveOnDisk(10 << 20)
			time.Sleep(2 * time.Second)
			small.EmptyDisk()
			restarted.Restart()
			time.Sleep(time.Minute)
			if alarms := c.Alarms(); len(alarms) > 0 {
				t.Fatalf("alarms: %v", alarms)
			}
		}
	})
}

// mentions checks that the problems in the leader's status contain the given texts.
func mentions(t *testing.T, c *cluster.Cluster, texts ...string) {
	t.Helper()
	status, err := c.Leader().UpkeepClient().Status(context.Background(), &upkeeppb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	problems := strings.Join(status.Problems, "\n")
	for _, want := range texts {
		if !strings.Contains(problems, want) {
			t.Errorf("the problems lack %q:\n%s", want, problems)
		}
	}
}

// If another program suddenly fills the disks of all members, no member stops. When there is space again, the members continue, and all
// acknowledged writes exist.
func TestFullDiskOfEveryMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Upkeep(recovers))
		c.Put("k", "v")
		for _, m := range c.Members() {
			m.FillDisk()
		}
		acknowledged := 0
		value := strings.Repeat("v", 1<<20)
		for range 20 {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			if _, err := c.Member(0).Client().Put(ctx, "large", value); err == nil {
				acknowledged++
			}
			cancel()
		}
		for _, m := range c.Members() {
			if !m.Running() {
				t.Fatalf("%s has stopped: %v", m.Name, m.Server().Err())
			}
			m.EmptyDisk()
		}
		c.WaitFor(10*time.Minute, "a write to succeed", func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_, err := c.Member(0).Client().Put(ctx, "again", "v")
			return err == nil
		})
		got, err := c.Member(0).Client().Get(context.Background(), "large")
		if err != nil || acknowledged > 0 && (len(got.Kvs) != 1 || got.Kvs[0].Version < int64(acknowledged)) {
			t.Errorf("%d writes were acknowledged; %v, %v", acknowledged, got, err)
		}
	})
}

// TestEveryFullDiskIsLogged fills the disks of two members, one after the other and each of them twice. Every time, the member must log once
// that its disk is nearly full and that the others continue without it, and once that there is space again.
func TestEveryFullDiskIsLogged(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		c := cluster.Start(t, cluster.Logger(zap.New(core)))
		for range 2 {
			for _, m := range []*cluster.Member{c.Member(0), c.Member(1)} {
				m.LeaveOnDisk(10 << 20)
				time.Sleep(time.Minute)
				m.EmptyDisk()
				time.Sleep(time.Minute)
				var got []string
				for _, line := range logs.TakeAll() {
					if strings.Contains(line.Message, "the disk ") {
						got = append(got, line.LoggerName+": "+line.Message)
					}
				}
				want := []string{
					m.Name + ": the disk is nearly full",
					m.Name + ": the disk is nearly full; the other members continue without this one",
					m.Name + ": the disk has enough free space for writes again",
				}
				if !slices.Equal(got, want) {
					t.Errorf("logged %q, want %q", got, want)
				}
			}
		}
	})
}

// The leader's alarm is disarmed while the alarm of a follower is on its way to the leader. The follower's disk is still nearly full, so its
// alarm stays.
func TestDisarmOvertakesTheAlarmOfADisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		c := cluster.Start(t, cluster.Members(2), cluster.Quota(tightQuota), withoutRecovery(), cluster.Logger(zap.New(core)))
		leader, m := c.Leader(), c.Follower()
		if _, err := leader.Client().Put(t.Context(), "k", strings.Repeat("x", tightQuota)); err == nil {
			t.Fatal("the put has exceeded the quota")
		}
		c.SlowLink(m, leader, 200*time.Millisecond, 0)
		m.LeaveOnDisk(10 << 20)
		for end := time.Now().Add(time.Minute); logs.FilterMessageSnippet("nearly full; raising").Len() == 0 && time.Now().Before(end); {
			time.Sleep(50 * time.Millisecond)
		}
		if _, err := leader.Client().AlarmDisarm(t.Context(), &clientv3.AlarmMember{MemberID: leader.Server().ID(), Alarm: pb.AlarmType_NOSPACE}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if alarms := c.Alarms(); len(alarms) != 1 || logs.FilterMessageSnippet("lowering it").Len() > 0 {
			t.Errorf("the follower has lowered its alarm: %v", alarms)
		}
	})
}

// An alarm for the disk ends by itself, even across a restart. A later alarm of an operator stays.
func TestAlarmEndsWithTheFullDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), withoutRecovery())
		m := c.Member(0)
		for _, makeRoom := range []func(){m.EmptyDisk, func() { m.Kill(); m.EmptyDisk(); m.Restart() }} {
			m.LeaveOnDisk(10 << 20)
			c.Wait("the alarm", func() bool { return len(c.Alarms()) == 1 })
			makeRoom()
			time.Sleep(3 * time.Second)
			c.Put("k", "v")
		}
		m.RaiseAlarm(pb.AlarmType_NOSPACE)
		m.LeaveOnDisk(10 << 20)
		time.Sleep(time.Minute)
		m.EmptyDisk()
		if time.Sleep(time.Minute); len(c.Alarms()) != 1 {
			t.Error("the member has lowered an alarm that it had not raised")
		}
	})
}
