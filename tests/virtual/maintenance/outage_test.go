package maintenance

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// After a burst, the status says when its history expires. The recovery then takes its steps without pauses.
func TestOutageEndsWhenAnnounced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(smallQuota), cluster.Retention(2*time.Minute), cluster.LongRun(),
			cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace, u.Settle = true, time.Minute }))
		if fillUp(t, c, 1, 200*time.Millisecond) == nil {
			t.Fatal("a burst of twice the quota was accepted")
		}
		time.Sleep(30 * time.Second)
		advice, start := statusOf(t, c).WayOut, time.Now()
		c.WaitFor(time.Hour, "the recovery", func() bool { return len(c.Alarms()) == 0 })
		took := time.Since(start)
		t.Logf("writes were refused for another %v:\n%s", took, c.EventLines(c.Events(0)))
		announced, err := time.ParseDuration(find(t, `recovers automatically in about (\w+)`, advice))
		if err != nil || took < announced-time.Second || took > announced+15*time.Second {
			t.Errorf("the status said %q", advice)
		}
		c.Put("k", "v")
	})
}

// A write that never fits raises the alarm after each recovery. These recoveries pause, so that other tasks get a turn.
func TestRepeatedRecoveriesPause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(256<<10),
			cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace, u.Settle = true, 20*time.Second }))
		for range 60 {
			if putMany(t, c.Leader(), "large", 1, 300_000) == nil {
				t.Fatal("a write of more than the quota was accepted")
			}
			time.Sleep(time.Second)
		}
		if tasks := c.Leader().Maintenance().TaskSequence; tasks < 2 || tasks > 5 {
			t.Errorf("%d tasks in a minute:\n%s", tasks, c.EventLines(c.Events(0)))
		}
	})
}
