package maintenance

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const commandRecover = "`upkeepctl maintenance run recover"

// refuses fails the test unless a put is refused. The maintenance plan must give the reason, which names the member
// with the alarm. Both the plan and the status must contain the remedy, that is, what the operator can do.
func refuses(t *testing.T, m *cluster.Member, reason, remedy string) {
	t.Helper()
	if _, err := m.Client().Put(context.Background(), "k", "v"); err == nil {
		t.Error("a put was accepted, want it refused")
	}
	status, err := m.UpkeepClient().Status(context.Background(), &upkeeppb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if len(status.Alarms) == 0 || !strings.Contains(status.WayOut, remedy) {
		t.Errorf("the status has the alarms %v and the remedy %q, want %q", status.Alarms, status.WayOut, remedy)
	}
	plan, err := m.UpkeepClient().Plan(context.Background(), &upkeeppb.PlanRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.Steps) == 0 || !strings.Contains(plan.Steps[0].Reason, reason) || !strings.Contains(plan.Steps[0].Blocked, remedy) {
		t.Errorf("the plan is %v, want the reason %q and the remedy %q", plan.Steps, reason, remedy)
	}
}

// recoverNow starts a recovery, calls the given functions, and waits for the end of the recovery. It returns the
// finished run.
func recoverNow(t *testing.T, c *cluster.Cluster, timeout time.Duration, meanwhile ...func()) *schedulepb.Run {
	t.Helper()
	m := c.Leader()
	opened, err := m.UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER, Timeout: int64(timeout)})
	if err != nil {
		t.Fatal(err)
	}
	for _, do := range meanwhile {
		do()
	}
	var ended *schedulepb.Run
	c.WaitFor(time.Hour, "the run to end", func() bool {
		for _, r := range m.Maintenance().Runs {
			if r.Id == opened.Run && r.State != schedulepb.Run_OPEN {
				ended = r
			}
		}
		return ended != nil
	})
	return ended
}

// raise raises an alarm through the log, as a member does.
func raise(t *testing.T, c *cluster.Cluster, id uint64, kind pb.AlarmType) {
	t.Helper()
	_, err := pb.NewMaintenanceClient(c.Client().ActiveConnection()).Alarm(context.Background(), &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: kind,
	})
	if err != nil {
		t.Fatal(err)
	}
}

// fullMember starts a cluster in which one member has a small quota, and fills the database until that member raises
// its alarm.
func fullMember(t *testing.T, options ...cluster.Option) (*cluster.Cluster, *cluster.Member) {
	t.Helper()
	c := cluster.Start(t, append(options, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Configure(func(cfg *config.Config) {
		if cfg.Name == "m1" {
			cfg.QuotaBackendBytes = smallQuota
		}
	}))...)
	if err := fill(c, false); err == nil {
		t.Fatal("no write exceeded the quota")
	}
	return c, c.Member(1)
}

// A member exceeds its quota and raises an alarm. Then it is removed, and all other members have free space. The alarm
// still refuses writes until an operator runs a recovery. The status of every member must say that this is necessary.
func TestAlarmOfARemovedMemberIsLowered(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, full := fullMember(t)
		id := full.Server().ID()
		refuses(t, c.Leader(), "NOSPACE is raised for m1", "`upkeepctl maintenance policy set --quota ")
		c.RemoveMember(full)
		for _, m := range c.Members() {
			refuses(t, m, fmt.Sprintf("NOSPACE is raised for %x (not in the cluster)", id), commandRecover)
		}
		if run := recoverNow(t, c, 0); run.State != schedulepb.Run_SUCCEEDED ||
			!strings.Contains(run.Outcomes[len(run.Outcomes)-1].Message, "writes are accepted again") {
			t.Errorf("the run ended as %v", run)
		}
		c.Put("again", "v")
	})
}

// With --auto-recover-nospace, the alarm of a removed member is disarmed automatically.
func TestAlarmOfARemovedMemberIsLoweredByItself(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, full := fullMember(t, cluster.Upkeep(recovers))
		c.RemoveMember(full)
		c.WaitFor(10*time.Minute, "the alarm to be disarmed", func() bool { return len(c.Alarms()) == 0 })
		c.Put("again", "v")
	})
}

// A member that has raised an alarm is down for a long time. Without automatic recovery, it would raise the alarm again
// when it returns, so the alarm stays until the member answers or is removed. The status advises the recovery.
func TestAlarmOfASilentMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, full := fullMember(t)
		full.Stop()
		time.Sleep(time.Hour)
		const remedy = "m1 does not answer; start it, or remove it if it is lost for good"
		refuses(t, c.Leader(), "NOSPACE is raised for m1", "recover")
		find(t, "(again: run `upkeepctl maintenance policy set --auto-recover-nospace`)", statusOf(t, c).WayOut)
		if run := recoverNow(t, c, time.Minute); run.State != schedulepb.Run_FAILED || !strings.Contains(run.Message, remedy) {
			t.Errorf("the run ended as %v", run)
		}
		c.RemoveMember(full)
		recoverNow(t, c, 0)
		c.WaitFor(10*time.Minute, "the alarm to be disarmed", func() bool { return len(c.Alarms()) == 0 })
		c.Put("again", "v")
	})
}

// The alarm of a learner is handled like that of a voter.
func TestAlarmOfALearner(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked())
		learner := c.AddMember(true)
		raise(t, c, learner.Server().ID(), pb.AlarmType_NOSPACE)
		refuses(t, c.Leader(), "NOSPACE is raised for "+learner.Name, commandRecover)
		if run := recoverNow(t, c, 0); run.State != schedulepb.Run_SUCCEEDED {
			t.Errorf("the run ended as %v", run)
		}
		c.Put("again", "v")
	})
}

// A snapshot is taken while writes are refused because of an alarm. The cluster that is restored from it has a larger
// quota, but still has the alarm, which belongs to a member of the old cluster. A recovery must disarm this alarm.
func TestAlarmOfARestoredSnapshot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, _ := fullMember(t)
		file := filepath.Join(t.TempDir(), "snapshot")
		c.Leader().Snapshot(file)
		restored := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Members(1), cluster.Restored(file))
		refuses(t, restored.Leader(), "(not in the cluster)", commandRecover)
		if run := recoverNow(t, restored, 0); run.State != schedulepb.Run_SUCCEEDED {
			t.Errorf("the run ended as %v", run)
		}
		restored.Put("again", "v")
	})
}

// CORRUPT is raised for a member that is no longer in the cluster, and NOSPACE for a current one. While CORRUPT is
// raised, compactions are refused. So a recovery must first compare the members, and disarm CORRUPT if they are equal.
func TestBothAlarms(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, _ := fullMember(t, cluster.Configure(func(cfg *config.Config) {
			cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
		}))
		raise(t, c, 4711, pb.AlarmType_CORRUPT)
		refuses(t, c.Leader(), "CORRUPT is raised for 1267 (not in the cluster)", commandRecover)
		run := recoverNow(t, c, 0)
		if run.State != schedulepb.Run_SUCCEEDED || !strings.Contains(run.Outcomes[0].Message, "writes are still refused: NOSPACE is raised for m1") {
			t.Errorf("the run ended as %v", run)
		}
		c.Put("again", "v")
	})
}

// The CORRUPT alarm of a current member stays. The recovery fails, and its message says how to repair the member.
func TestRecoveryLeavesACorruptMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked())
		raise(t, c, c.Member(2).Server().ID(), pb.AlarmType_CORRUPT)
		remedy := "`upkeepctl maintenance rebuild m2 --disarm`"
		refuses(t, c.Leader(), "CORRUPT is raised for m2", remedy)
		if run := recoverNow(t, c, 0); run.State != schedulepb.Run_FAILED || !strings.Contains(run.Message, remedy) {
			t.Errorf("the run ended as %v", run)
		}
		if alarms := c.Alarms(); len(alarms) != 1 {
			t.Errorf("alarms: %v", alarms)
		}
	})
}

// CORRUPT is raised while a recovery frees space. The recovery fails, and its message says how to repair the member.
func TestAlarmDuringRecovery(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, _ := fullMember(t, cluster.Configure(func(cfg *config.Config) {
			cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
		}))
		run := recoverNow(t, c, 0, func() {
			c.Wait("the first step", func() bool { return eventLines(c, schedulepb.Event_ENDED) != "" })
			raise(t, c, c.Member(2).Server().ID(), pb.AlarmType_CORRUPT)
		})
		if run.State != schedulepb.Run_FAILED || !strings.Contains(run.Message, "`upkeepctl maintenance rebuild m2 --disarm`") {
			t.Errorf("the run ended as %v", run)
		}
	})
}
