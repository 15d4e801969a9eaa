package maintenance

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// plain keeps the log plain: it contains only entries that etcd understands, and therefore no schedule.
func plain() cluster.Option {
	return cluster.Configure(func(cfg *config.Config) { cfg.PlainLog = true })
}

// tasks asks a member for the last tasks that the leader has recorded, and returns them in the order in which they
// ended. Every member can report them.
func tasks(t *testing.T, by *cluster.Member) (out []*schedulepb.Outcome) {
	t.Helper()
	s, err := by.UpkeepClient().Status(context.Background(), &upkeeppb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(s.Outcomes, func(a, b *schedulepb.Outcome) int { return cmp.Compare(a.Ended, b.Ended) })
	for _, o := range s.Outcomes {
		if o.Result != schedulepb.Outcome_DONE {
			t.Errorf("%s: %s", o.Kind, o.Message)
		}
	}
	return s.Outcomes
}

// While the log is plain, the leader defragments the other members one after another, and then itself. Every member can
// report these tasks. A new leader does not know about them, but does not defragment the members again, because their
// files have little free space.
func TestDefragmentationWithPlainLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), plain(), cluster.DefragRule(smallRule))
		leader := c.Leader()
		fragment(c)
		time.Sleep(5 * time.Minute)
		for _, m := range c.Members() {
			done := tasks(t, m)
			if len(done) != 3 || done[2].Member != leader.Server().ID() || done[0].Member == done[1].Member {
				t.Errorf("%s reports these tasks of the leader %s: %v", m.Name, leader.Name, done)
			}
			if s := m.Status(); s.DbSize > 1<<20 {
				t.Errorf("the file of %s still has %d bytes", m.Name, s.DbSize)
			}
		}
		leader.Kill()
		next := c.Leader()
		leader.Restart()
		time.Sleep(5 * time.Minute)
		if done := tasks(t, leader); len(done) != 0 {
			t.Errorf("the new leader %s has executed these tasks: %v", next.Name, done)
		}
		checkLines(t, c.EventLines(c.Events(0)), "")
	})
}

// A cluster that exceeds its quota recovers even if the log contains no schedule.
func TestRecoversFromNoSpaceWithPlainLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), plain(), cluster.Quota(smallQuota), cluster.Upkeep(recovers),
			cluster.Configure(func(cfg *config.Config) {
				cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
			}))
		if err := fill(c, false); err == nil || !strings.Contains(err.Error(), "database space exceeded") {
			t.Fatalf("writes ended with %v", err)
		}
		c.WaitFor(10*time.Minute, "the alarms to be disarmed", func() bool { return len(c.Member(0).Server().Alarms()) == 0 })
		c.Put("again", "v")
		follower, done := c.Follower(), []*schedulepb.Outcome(nil)
		// The recovery task disarms the alarms shortly before it ends, so it may not be recorded yet.
		c.Wait("the end of the recovery", func() bool {
			done = tasks(t, follower)
			return len(done) > 0 && done[len(done)-1].Kind == schedulepb.Kind_RECOVER
		})
		if len(done) != 5 || done[0].Kind != schedulepb.Kind_COMPACT {
			t.Errorf("unexpected tasks: %v", done)
		}
	})
}

// The leader dies while a member is being defragmented. The next leader continues, and there are never two members
// under maintenance at the same time.
func TestLeaderDiesDuringDefragmentation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second), unchecked(), plain(), cluster.DefragRule(smallRule))
		leader, client := c.Leader(), c.Client()
		rev := overwrite(c)
		for _, m := range c.Members() {
			// This also slows down defragmentations, because they wait for the commits of concurrent writes.
			m.SlowDisk(time.Second)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		defer writing.Wait()
		defer cancel()
		writing.Go(func() {
			for ctx.Err() == nil {
				_, _ = client.Put(ctx, "small", "v") // there may be no leader
				time.Sleep(100 * time.Millisecond)
			}
		})
		c.Compact(rev)
		look := func() (busy []string) {
			for _, m := range c.Members() {
				if m.Running() && m.UnderMaintenance() {
					busy = append(busy, m.Name)
				}
			}
			if len(busy) > 1 {
				t.Fatalf("members under maintenance at the same time: %v", busy)
			}
			time.Sleep(50 * time.Millisecond)
			return busy
		}
		for i := 0; len(look()) == 0; i++ {
			if i == 2000 {
				t.Fatal("no defragmentation has started")
			}
		}
		leader.Kill()
		leader.Restart()
		for range 2000 {
			look()
		}
		for _, m := range c.Members() {
			m.SlowDisk(0)
			c.Wait(m.Name+" to be defragmented", func() bool { return m.Status().DbSize < 1<<20 })
		}
	})
}
