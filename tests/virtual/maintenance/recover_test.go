package maintenance

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const smallQuota = 4 << 20

// fill writes until the cluster exceeds its quota. It overwrites a single key or, if distinct is true, puts a new key
// each time. It returns the error of the last write.
func fill(c *cluster.Cluster, distinct bool) error {
	value := strings.Repeat("v", 8000) // fills two pages, so a defragmentation alone gains nothing
	var err error
	for i := 0; err == nil && i < 4*smallQuota/len(value); i++ {
		key := "k"
		if distinct {
			key += fmt.Sprintf("%06d", i)
		}
		_, err = c.Client().Put(context.Background(), key, value)
		if i%50 == 0 {
			// Pause, so that the members commit about 50 values at a time. Smaller commits would leave more free space
			// in the file.
			time.Sleep(time.Second)
		}
	}
	c.Wait("the alarm to be raised", func() bool { return len(c.Alarms()) > 0 })
	return err
}

// fillInPause fills a cluster that would otherwise make room in time.
func fillInPause(t *testing.T, c *cluster.Cluster) error {
	operator := c.Leader().UpkeepClient()
	if _, err := operator.Pause(t.Context(), &upkeeppb.PauseRequest{}); err != nil {
		t.Fatal(err)
	}
	refusal := fill(c, false)
	if _, err := operator.Resume(t.Context(), &upkeeppb.ResumeRequest{}); err != nil {
		t.Fatal(err)
	}
	return refusal
}

func recovers(u *config.Upkeep) { u.RecoverNoSpace = true }

// With --auto-recover-nospace and a retention, a full cluster recovers on its own: it compacts, defragments its members
// one after another, and disarms the alarms.
func TestRecoversFromNoSpace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota), cluster.Upkeep(recovers),
			cluster.Configure(func(cfg *config.Config) {
				cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
			}))
		if err := fillInPause(t, c); err == nil || !strings.Contains(err.Error(), "database space exceeded") {
			t.Fatalf("writes ended with %v", err)
		}
		// Only the first member is certain to have applied the alarm, because fill wrote through it. Another member
		// could still have no alarm, which would look like a recovery.
		c.WaitFor(10*time.Minute, "the alarms to be disarmed", func() bool { return len(c.Member(0).Server().Alarms()) == 0 })
		c.Put("again", "v")
		c.Wait("the end of the recovery", func() bool { return strings.Contains(eventLines(c, schedulepb.Event_ENDED), "ended recover ") })
		events := eventLines(c, schedulepb.Event_ENDED)
		lines := strings.Split(strings.TrimSpace(events), "\n")
		if len(lines) != 5 || !strings.HasPrefix(lines[0], "ended compact ") || !strings.HasPrefix(lines[4], "ended recover ") ||
			strings.Count(events, "done") != 5 {
			t.Errorf("events:\n%s", c.EventLines(c.Events(0)))
		}
		for _, m := range c.Members() {
			if s := m.Status(); s.DbSize*100 >= 90*smallQuota {
				t.Errorf("the file of %s has %d bytes, and its quota is %d", m.Name, s.DbSize, smallQuota)
			}
		}
	})
}

// Each deletion creates a revision, so the retention always allows another compaction. The recovery must still continue
// with the next steps, even if an operator has requested it.
func TestRecoversWhileKeysAreDeleted(t *testing.T) {
	for _, automatic := range []bool{true, false} {
		t.Run(fmt.Sprintf("automatic=%t", automatic), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota),
					cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace = automatic }),
					cluster.Configure(func(cfg *config.Config) {
						cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
					}))
				const deletions = 300
				for i := range deletions {
					c.Put(fmt.Sprint("old", i), "v")
				}
				if err := fillInPause(t, c); err == nil {
					t.Fatal("no write exceeded the quota")
				}
				if !automatic {
					if _, err := c.Leader().UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER}); err != nil {
						t.Fatal(err)
					}
				}
				for i := 0; len(c.Member(0).Server().Alarms()) > 0; i++ {
					if i == deletions {
						t.Fatalf("the alarms are still raised after %d s:\n%s", deletions, eventLines(c, schedulepb.Event_ENDED))
					}
					if _, err := c.Client().Delete(context.Background(), fmt.Sprint("old", i)); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				c.Put("again", "v")
			})
		})
	}
}

// If no retention is configured, a recovery must not compact anything. The cluster must state this reason and the
// remedy. After the operator has compacted, the cluster must recover.
func TestSaysWhyItCannotRecover(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota), cluster.Upkeep(recovers))
		if err := fill(c, false); err == nil {
			t.Fatal("no write exceeded the quota")
		}
		time.Sleep(20 * time.Minute)
		waiting := c.Leader().Maintenance().Waiting
		if len(c.Alarms()) == 0 || len(waiting) != 1 || waiting[0].Kind != schedulepb.Kind_RECOVER ||
			!strings.Contains(waiting[0].Reason, "no retention is configured") {
			t.Fatalf("alarms %v, waiting: %v", c.Alarms(), waiting)
		}
		// The members do not exceed their quotas at the same moment, so there may be several events.
		if events := c.Events(0); len(events) > 3 || strings.Contains(c.EventLines(events), "begun") {
			t.Errorf("events in 20 minutes:\n%s", c.EventLines(events))
		}
		// A recovery on demand reports the reason at once.
		run, err := c.Leader().UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER})
		if err != nil {
			t.Fatal(err)
		}
		var message string
		c.Wait("the run to fail", func() bool {
			for _, r := range c.Leader().Maintenance().Runs {
				if r.Id == run.Run && r.State == schedulepb.Run_FAILED {
					message = cmdline.Plain(r.Message)
				}
			}
			return message != ""
		})
		if advice := statusOf(t, c).WayOut; !strings.HasSuffix(message, "\n"+advice) {
			t.Errorf("the run has failed with\n%s\nbut the status says\n%s", message, advice)
		}
		c.Compact(c.Leader().Server().Revision())
		c.WaitFor(10*time.Minute, "the alarms to be disarmed", func() bool { return len(c.Alarms()) == 0 })
		c.Put("again", "v")
	})
}

// Without --auto-compaction-retention, the flag --upkeep-recover-keep-revisions determines how many revisions a
// recovery keeps.
func TestRecoversWithinItsOwnRetention(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota), cluster.Upkeep(func(u *config.Upkeep) {
			u.RecoverNoSpace, u.RecoverKeepRevisions = true, 10
		}))
		if err := fill(c, false); err == nil {
			t.Fatal("no write exceeded the quota")
		}
		before := c.Leader().Server().Revision()
		c.WaitFor(10*time.Minute, "the alarms to be disarmed", func() bool { return len(c.Alarms()) == 0 })
		if floor := c.Leader().Server().CompactRevision(); floor != before-10 {
			t.Errorf("compacted at revision %d of %d, want 10 revisions to be kept", floor, before)
		}
	})
}

// Live keys exceed the quota. Maintenance cannot help, and the alarm stays.
func TestLiveKeysKeepTheAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota), cluster.Upkeep(recovers),
			cluster.Configure(func(cfg *config.Config) {
				cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 1}
			}))
		if err := fill(c, true); err == nil {
			t.Fatal("no write exceeded the quota")
		}
		time.Sleep(20 * time.Minute)
		waiting := c.Leader().Maintenance().Waiting
		if len(c.Alarms()) == 0 || len(waiting) != 1 || !strings.Contains(waiting[0].Reason, "retention allows no further compaction") {
			t.Fatalf("alarms %v, waiting: %v, events:\n%s", c.Alarms(), waiting, c.EventLines(c.Events(0)))
		}
		if n := strings.Count(eventLines(c, schedulepb.Event_BEGUN), "defrag"); n > 6 {
			t.Errorf("%d defragmentations in 20 minutes:\n%s", n, c.EventLines(c.Events(0)))
		}
	})
}

// Live keys exceed the quota, and clients delete a small key every second. The recovery compacts again and again, but
// other maintenance must still start. Once enough keys are deleted, the recovery must end soon.
func TestRecoveryLeavesTimeForOtherTasks(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), cluster.Quota(smallQuota),
			cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace, u.CheckInterval = true, time.Minute }),
			cluster.Configure(func(cfg *config.Config) {
				cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 1}
			}))
		c.Put("last", "v")
		const deletions = 300
		for i := range deletions {
			c.Put(fmt.Sprint("old", i), "v")
		}
		if err := fill(c, true); err == nil {
			t.Fatal("no write exceeded the quota")
		}
		checks := func() int { return strings.Count(eventLines(c, schedulepb.Event_ENDED), "ended check ") }
		before := checks()
		for i := range deletions {
			if _, err := c.Client().Delete(context.Background(), fmt.Sprint("old", i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if checks() < before+3 || len(c.Alarms()) == 0 {
			t.Errorf("%d alarms, and these tasks:\n%s", len(c.Alarms()), eventLines(c, schedulepb.Event_ENDED))
		}
		for _, prefix := range []string{"k", "last"} { // the retention keeps the last revision
			if _, err := c.Client().Delete(context.Background(), prefix, clientv3.WithPrefix()); err != nil {
				t.Fatal(err)
			}
		}
		c.WaitFor(90*time.Second, "the alarms to be disarmed", func() bool { return len(c.Alarms()) == 0 })
	})
}

// Without --auto-recover-nospace, only an operator disarms the alarm, as in etcd.
func TestDoesNotRecoverUnasked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), unchecked(), cluster.Quota(smallQuota), cluster.Members(1))
		if err := fill(c, false); err == nil {
			t.Fatal("no write exceeded the quota")
		}
		c.Compact(c.Leader().Server().Revision())
		c.Member(0).Defrag()
		time.Sleep(20 * time.Minute)
		if alarms := c.Alarms(); len(alarms) != 1 || alarms[0].Alarm != pb.AlarmType_NOSPACE {
			t.Fatalf("alarms: %v", alarms)
		}
	})
}
