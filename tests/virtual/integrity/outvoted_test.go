package integrity

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A copy of data that nothing has confirmed would count as a second witness against the member that is down.
func TestCopyDoesNotOutvoteTheSoundMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		sound, crashed, damaged := c.Member(0), c.Member(1), c.Member(2)
		c.MoveLeader(sound)
		diverge(crashed, "precious")
		sound.Stop()
		damaged.DamageValue(strings.Repeat("x", 3000))
		_ = read(t, damaged, "filler")
		time.Sleep(2 * time.Minute)
		sound.Restart()
		time.Sleep(20 * time.Minute)
		if read(t, sound, "k") != nil {
			t.Error("the sound member does not answer")
		}
	})
}

// rebuildByCommand rebuilds a member with --disarm. from is nil to copy the majority.
func rebuildByCommand(t *testing.T, c *cluster.Cluster, m, from *cluster.Member) *schedulepb.Run {
	parameters := []*schedulepb.Parameter{{Name: "disarm", Value: "true"}}
	if from != nil {
		parameters = append(parameters, &schedulepb.Parameter{Name: "from", Value: identity.Hex(from.Server().ID())})
	}
	return run(t, c, &upkeeppb.RunRequest{
		Kind: schedulepb.Kind_REBUILD, Members: []uint64{m.Server().ID()}, Parameters: parameters,
	})
}

// The comparison after a crash names a member that does not rebuild itself. It must serve no keys until its repair.
func TestOutvotedMemberWithdraws(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Minute }))
		m := c.Follower()
		diverge(m, "precious")
		c.MoveLeader(m)
		watch, err := pb.NewWatchClient(m.Client().ActiveConnection()).Watch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c.WaitFor(10*time.Minute, "the alarm", func() bool { return len(corruptAlarms(c)) > 0 })
		time.Sleep(10 * time.Second)
		if _, err := watch.Recv(); err == nil || c.Leader() == m {
			t.Errorf("the watch has returned %v, and %s leads", err, c.Leader().Name)
		}
		for _, stop := range []func(){m.Stop, m.Kill} {
			if read(t, m, "k") == nil || read(t, c.Leader(), "k") != nil {
				t.Error("other members refuse reads than the outvoted one")
			}
			stop()
			m.Run()
			time.Sleep(10 * time.Second)
		}
		if _, err := m.Client().Get(t.Context(), "k", clientv3.WithSerializable()); err == nil {
			t.Error("the member serves keys after a crash")
		}
		if ended := rebuildByCommand(t, c, m, nil); ended.State != schedulepb.Run_SUCCEEDED {
			t.Fatal(ended.Message)
		}
		c.Wait("the member to serve", func() bool { return read(t, m, "k") == nil })
		m.Repaired()
	})
}

// A disarm gives the others their writes back. A rebuild ends the withdrawal, even if no comparison follows.
func TestOutvotedMemberStaysWithdrawnAfterADisarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Upkeep(func(u *config.Upkeep) { u.CheckInterval = 0 }))
		m, leader := c.Follower(), c.Leader()
		diverge(m, "precious")
		check(t, c)
		c.Disarm()
		if _, err := leader.Client().Put(t.Context(), "other", "v"); err != nil {
			t.Fatal(err)
		}
		for _, stop := range []func(){func() {}, m.Stop, m.Kill} {
			stop()
			if !m.Running() {
				m.Run()
			}
			time.Sleep(10 * time.Second)
			if _, err := m.Client().Get(t.Context(), "k", clientv3.WithSerializable()); err == nil {
				t.Fatal("the outvoted member serves keys")
			}
		}
		status, err := leader.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		if !strings.Contains(strings.Join(status.GetProblems(), "\n"), m.Name+" serves no keys") {
			t.Errorf("the problems are %q, %v", status.GetProblems(), err)
		}
		if ended := rebuildByCommand(t, c, m, nil); ended.State != schedulepb.Run_SUCCEEDED {
			t.Fatal(ended.Message)
		}
		m.Repaired()
		c.Wait("the member to serve", func() bool { return read(t, m, "k") == nil })
		m.Kill()
		m.Restart()
		if err := read(t, m, "k"); err != nil {
			t.Errorf("after the repair and a crash: %v", err)
		}
	})
}

// outvoteWrongly gives two members the same corruption, and runs a check.
func outvoteWrongly(t *testing.T, c *cluster.Cluster) (right *cluster.Member, wrong []*cluster.Member) {
	right, wrong = c.Member(0), c.Members()[1:]
	right.Kill() // with confirmed data, it would not be outvoted
	right.Restart()
	for _, m := range wrong {
		diverge(m, "precious")
	}
	check(t, c)
	return right, wrong
}

// The member that was right needs no rebuild: once the others have its data, a comparison ends its withdrawal for good.
func TestComparisonClearsAnOutvotedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Upkeep(func(u *config.Upkeep) { u.CheckInterval = 0 }))
		right, wrong := outvoteWrongly(t, c)
		c.Disarm()
		for _, m := range wrong {
			if _, err := m.Server().Rebuild(t.Context(), repair.Options{From: right.Server().ID()}); err != nil {
				t.Fatal(err)
			}
			m.Repaired()
		}
		if read(t, right, "k") == nil {
			t.Fatal("the member serves keys before a comparison")
		}
		check(t, c)
		time.Sleep(10 * time.Second)
		right.Kill()
		right.Restart()
		if err := read(t, right, "k"); err != nil {
			t.Error(err)
		}
	})
}

// Two members have the same corruption, and outvote the third. Its data must survive a restart, and repair the others.
func TestWronglyOutvotedMemberRemainsASource(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Minute }))
		right, wrong := outvoteWrongly(t, c)
		right.Stop()
		right.Run()
		time.Sleep(10 * time.Second)
		alarms := corruptAlarms(c)
		if len(alarms) != 1 || alarms[0] != right.Server().ID() || read(t, right, "k") == nil {
			t.Fatalf("%s is not outvoted; there are alarms for %x", right.Name, alarms)
		}
		for _, m := range wrong {
			if ended := rebuildByCommand(t, c, m, right); ended.State != schedulepb.Run_SUCCEEDED {
				t.Fatal(ended.Message)
			}
			m.Repaired()
		}
		if ended := rebuildByCommand(t, c, right, nil); len(c.Alarms()) > 0 {
			t.Fatalf("the alarm stays: %s", ended.Message)
		}
		for _, m := range c.Members() {
			c.Wait(m.Name+" to serve", func() bool { return read(t, m, "k") == nil })
		}
	})
}

// As in etcd, an alarm that a client raises stops only writes.
func TestAlarmOfAClientRefusesNoReads(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		m := c.Follower()
		m.RaiseAlarm(pb.AlarmType_CORRUPT)
		m.WaitAlarm(pb.AlarmType_CORRUPT, true)
		if err := read(t, m, "k"); err != nil {
			t.Error(err)
		}
	})
}
