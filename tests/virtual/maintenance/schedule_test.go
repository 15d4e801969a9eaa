package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// unchecked turns off the periodic comparison of the members, so that the events contain only the tasks of the test.
func unchecked() cluster.Option {
	return cluster.Upkeep(func(u *config.Upkeep) { u.CheckInterval = 0 })
}

// fragment writes, overwrites and compacts about 3 MiB, so that most of the space in every member's file is free.
func fragment(c *cluster.Cluster) {
	c.Compact(overwrite(c))
	// The pages that a commit frees become available only after the next commit. These puts cause further commits.
	for range 3 {
		time.Sleep(time.Second)
		c.Put("small", "v")
	}
	for _, m := range c.Members() {
		if m.Running() {
			c.Wait(m.Name+" to have free space in its file", func() bool {
				s := m.Status()
				return s.DbSize-s.DbSizeInUse > 1<<20
			})
		}
	}
}

// overwrite writes 3 MiB of history to one key and returns the last revision.
func overwrite(c *cluster.Cluster) (rev int64) {
	value := strings.Repeat("v", 64<<10)
	for i := range 48 {
		rev = c.Put("big", fmt.Sprint(i)+value)
	}
	return rev
}

// eventLines returns the events of the given types, as lines of text.
func eventLines(c *cluster.Cluster, kinds ...schedulepb.Event_Type) string {
	var out []*schedulepb.Event
	for _, e := range c.Events(0) {
		for _, kind := range kinds {
			if e.Type == kind {
				short := &schedulepb.Event{Type: e.Type, Kind: e.Kind, Member: e.Member, Outcome: e.Outcome}
				if e.Type == schedulepb.Event_WAITING || e.Type == schedulepb.Event_PAUSED || e.Type == schedulepb.Event_RESUMED {
					short.Reason = e.Reason
				}
				out = append(out, short)
			}
		}
	}
	return c.EventLines(out)
}

func checkLines(t *testing.T, got, want string) {
	t.Helper()
	if strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

const smallRule = "free > 1MiB && fragmented > 45%"

// Three members whose files consist mostly of free space are defragmented one after another, the leader last. They are
// not defragmented again within an hour.
func TestScheduledDefragmentation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.DefragRule(smallRule))
		leader := c.Leader()
		fragment(c)
		time.Sleep(5 * time.Minute)
		events := eventLines(c, schedulepb.Event_BEGUN, schedulepb.Event_ENDED)
		lines := strings.Split(strings.TrimSpace(events), "\n")
		if len(lines) != 6 {
			t.Fatalf("events:\n%s", c.EventLines(c.Events(0)))
		}
		for i := 0; i < len(lines); i += 2 {
			begun, name, _ := strings.Cut(lines[i], "begun defrag ")
			if begun != "" || lines[i+1] != "ended defrag "+name+" done" {
				t.Errorf("%s, then %s", lines[i], lines[i+1])
			}
		}
		if lines[4] != "begun defrag "+leader.Name {
			t.Errorf("the leader %s was not the last:\n%s", leader.Name, events)
		}
		for _, m := range c.Members() {
			if s := m.Status(); s.DbSize > 1<<20 {
				t.Errorf("the file of %s still has %d bytes", m.Name, s.DbSize)
			}
		}
		fragment(c)
		time.Sleep(30 * time.Minute)
		checkLines(t, eventLines(c, schedulepb.Event_BEGUN, schedulepb.Event_ENDED), events)
		time.Sleep(40 * time.Minute)
		if again := eventLines(c, schedulepb.Event_ENDED); strings.Count(again, "\n") != 6 {
			t.Errorf("the tasks an hour later:\n%s", again)
		}
	})
}

// A follower takes minutes to delete compacted revisions. Until then, its file has little free space and is not
// defragmented. The leader's file already has enough free space, but the leader must wait, because it is always
// defragmented last.
func TestLeaderWaitsForACompactingMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.DefragRule(smallRule))
		leader, slow := c.Leader(), c.Follower()
		rev := overwrite(c)
		time.Sleep(time.Minute) // until all revisions are committed to the files
		slow.SlowDisk(time.Minute)
		// c.Compact would wait until every member has deleted the revisions, which takes the slow member too long.
		if _, err := leader.Client().Compact(t.Context(), rev); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		slow.SlowDisk(0)
		time.Sleep(5 * time.Minute)
		begun := strings.Split(strings.TrimSpace(eventLines(c, schedulepb.Event_BEGUN)), "\n")
		if len(begun) != 3 || begun[1] != "begun defrag "+slow.Name || begun[2] != "begun defrag "+leader.Name {
			t.Errorf("%s leads, %s was slow:\n%s", leader.Name, slow.Name, c.EventLines(c.Events(0)))
		}
	})
}

// With the default flags, small databases are not defragmented.
func TestSmallDatabasesAreLeftAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked())
		fragment(c)
		time.Sleep(20 * time.Minute)
		checkLines(t, c.EventLines(c.Events(0)), "")
	})
}

// While a member is down, no maintenance begins, and the schedule states the reason. When the member returns,
// maintenance continues.
func TestStoppedMemberDelaysMaintenance(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.DefragRule(smallRule))
		down := c.Follower()
		down.Kill()
		fragment(c)
		time.Sleep(10 * time.Minute)
		checkLines(t, eventLines(c, schedulepb.Event_BEGUN), "")
		waiting := c.Leader().Maintenance().Waiting
		if len(waiting) == 0 {
			t.Fatal("no task is waiting")
		}
		for _, w := range waiting {
			if w.Reason != down.Name+" does not answer" {
				t.Errorf("reason: %s", w.Reason)
			}
		}
		if notes := len(c.Events(0)); notes > 4 {
			t.Errorf("%d events in ten minutes:\n%s", notes, c.EventLines(c.Events(0)))
		}
		down.Restart()
		time.Sleep(10 * time.Minute)
		if done := strings.Count(eventLines(c, schedulepb.Event_ENDED), "done"); done < 2 {
			t.Errorf("events after the member has returned:\n%s", c.EventLines(c.Events(0)))
		}
		if left := c.Leader().Maintenance().Waiting; len(left) != 0 {
			t.Errorf("tasks that are still waiting: %v", left)
		}
	})
}

// A member returns just after the leader has recorded that tasks wait for it. The status must no longer name this reason.
func TestStatusShowsCurrentReasons(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, unchecked(), cluster.DefragRule(smallRule))
		down := c.Follower()
		down.Kill()
		fragment(c)
		waitsForMember := func() bool {
			status, err := c.Leader().UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(status.Waiting, func(w *schedulepb.Waiting) bool { return w.Reason == down.Name+" does not answer" })
		}
		c.Wait("the status to show the reason", waitsForMember)
		down.Restart()
		if c.WaitApplied(); waitsForMember() {
			t.Error("the status shows a reason that has ended")
		}
	})
}

// A follower takes the waiting tasks from the schedule, so a task that is no longer due must leave it at once.
func TestFollowerShowsNoEndedWait(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, unchecked(), cluster.DefragRule(smallRule))
		c.Follower().Kill()
		fragment(c)
		c.Wait("a task to wait", func() bool { return len(c.Leader().Maintenance().Waiting) > 0 })
		off := &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{Defrag: &schedulepb.DefragPolicy{}}}
		if _, err := c.Leader().UpkeepClient().SetPolicy(t.Context(), off); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		status, err := c.Follower().UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		if err != nil || len(status.Waiting) > 0 {
			t.Errorf("the waiting tasks are %v (%v)", status.GetWaiting(), err)
		}
	})
}

// Pause stops the task in progress, and no other task begins until Resume. The pause survives restarts.
func TestPauseAndResume(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ctx := context.Background()
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.DefragRule(smallRule))
		if _, err := c.Leader().UpkeepClient().Pause(ctx, &upkeeppb.PauseRequest{Reason: "a release"}); err != nil {
			t.Fatal(err)
		}
		fragment(c)
		time.Sleep(10 * time.Minute)
		for _, m := range c.Members() {
			m.Restart()
		}
		time.Sleep(10 * time.Minute)
		checkLines(t, c.EventLines(c.Events(0)), "paused: a release")
		_, err := c.Leader().UpkeepClient().Run(ctx, &upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		if err == nil || !strings.Contains(err.Error(), "maintenance is paused") {
			t.Errorf("a run while paused: %v", err)
		}
		c.Member(1).Defrag() // a request that is sent directly to a member ignores the pause
		if _, err := c.Leader().UpkeepClient().Resume(ctx, &upkeeppb.ResumeRequest{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if done := strings.Count(eventLines(c, schedulepb.Event_ENDED), "done"); done != 3 {
			t.Errorf("events:\n%s", c.EventLines(c.Events(0)))
		}
	})
}

// A defragmentation on demand includes every member, even those that the defragmentation rule would skip. With the
// parameter move-leader, the leader first hands over its leadership.
func TestRunOnDemandMovesLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked())
		leader := c.Leader()
		run := c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG, Parameters: []*schedulepb.Parameter{
			{Name: "move-leader", Value: "true"},
		}})
		if len(run.Outcomes) != 4 || run.Outcomes[2].Kind != schedulepb.Kind_MOVE_LEADER ||
			run.Outcomes[3].Member != leader.Server().ID() || c.Leader() == leader {
			t.Errorf("outcomes: %v, leader %s, previous leader %s", run.Outcomes, c.Leader().Name, leader.Name)
		}
	})
}

// The leader dies in the middle of a run. The next leader continues, and no member is defragmented twice.
func TestLeaderDiesInTheMiddleOfACycle(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.DefragRule(smallRule),
			cluster.Upkeep(func(u *config.Upkeep) { u.Settle = 2 * time.Minute }))
		leader := c.Leader()
		fragment(c)
		c.WaitFor(5*time.Minute, "the first defragmentation to end", func() bool { return strings.Contains(eventLines(c, schedulepb.Event_ENDED), "done") })
		leader.Kill()
		time.Sleep(10 * time.Minute)
		leader.Restart()
		time.Sleep(15 * time.Minute)
		turns := eventLines(c, schedulepb.Event_ENDED)
		for _, m := range c.Members() {
			if n := strings.Count(turns, " "+m.Name+" done"); n != 1 {
				t.Errorf("%s was defragmented %d times, want once:\n%s", m.Name, n, c.EventLines(c.Events(0)))
			}
		}
	})
}

// A member that dies during its task does not block maintenance forever. The leader abandons the task, and the member
// is defragmented when it returns.
func TestMemberDiesAtItsTask(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second), unchecked())
		victim := c.Follower()
		victim.SlowDisk(10 * time.Second) // makes its defragmentation slow
		client := c.Leader().UpkeepClient()
		if _, err := client.Run(context.Background(), &upkeeppb.RunRequest{
			Kind: schedulepb.Kind_DEFRAG, Members: []uint64{victim.Server().ID()},
		}); err != nil {
			t.Fatal(err)
		}
		c.Wait("the task to begin", func() bool { return c.Leader().OpenTask().GetReports() > 0 })
		victim.Kill()
		c.WaitFor(10*time.Minute, "the task to be abandoned", func() bool { return c.Leader().OpenTask() == nil })
		victim.SlowDisk(0)
		victim.Restart()
		c.WaitFor(10*time.Minute, "the run to end", func() bool {
			runs := c.Leader().Maintenance().Runs
			return len(runs) == 1 && runs[0].State == schedulepb.Run_SUCCEEDED
		})
		checkLines(t, eventLines(c, schedulepb.Event_ENDED), fmt.Sprintf("ended defrag %[1]s abandoned\nended defrag %[1]s done", victim.Name))
	})
}

// A member that is cut off during its task stops the task on its own before another member can begin one. The cluster
// records which members are executing tasks, and fails the test if there are two.
func TestMemberIsCutOffAtItsTask(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second), unchecked())
		victim := c.Follower()
		victim.SlowDisk(10 * time.Second)
		opened, err := c.Leader().UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{
			Kind: schedulepb.Kind_DEFRAG, Members: []uint64{victim.Server().ID()},
		})
		if err != nil {
			t.Fatal(err)
		}
		c.Wait("the task to begin", func() bool { return c.Leader().OpenTask().GetReports() > 0 })
		c.Network().Isolate(victim.Host)
		c.WaitFor(10*time.Minute, "the task to be abandoned", func() bool {
			return strings.Contains(eventLines(c, schedulepb.Event_ENDED), "abandoned")
		})
		victim.SlowDisk(0)
		c.Network().Rejoin(victim.Host)
		c.WaitFor(10*time.Minute, "the run to end", func() bool {
			for _, r := range c.Leader().Maintenance().Runs {
				if r.Id == opened.Run {
					return r.State == schedulepb.Run_SUCCEEDED
				}
			}
			return false
		})
	})
}
