package maintenance

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A requested recovery waits for a compaction while it advances, however long that takes.
func TestRecoveryWaitsOnlyForACompactionThatAdvances(t *testing.T) {
	compacting := func(stalled time.Duration) *schedulepb.Figures {
		return &schedulepb.Figures{Jobs: []*schedulepb.Job{{Job: JobCompaction}}, CompactionStalledFor: int64(stalled)}
	}
	const never = time.Hour
	for _, story := range []struct {
		name     string
		interval time.Duration // between two steps of the compaction
		disk     *schedulepb.FullDisk
		stuck    bool
	}{
		{name: "fast", interval: time.Second},
		{name: "slow", interval: maxRecoveryWait * 3 / 4},
		{name: "on a full disk", interval: time.Second, disk: &schedulepb.FullDisk{Path: "/data"}},
		{name: "hangs", interval: never, stuck: true},
	} {
		test := func(t *testing.T) {
			start, longest := time.Now(), time.Duration(0)
			c := &Coordinator{opened: map[uint64]time.Time{1: start}}
			for poll := range 3 * maxRecoveryWait / urgentPollInterval {
				time.Sleep(urgentPollInterval)
				f := compacting(time.Since(start) % story.interval)
				if f.FullDisk = story.disk; poll%10 == 5 { // a missed poll is neither progress nor a hang
					f = &schedulepb.Figures{Unhealthy: NoAnswer}
				}
				in := PlanInput{Run: &schedulepb.Run{Id: 1}, Members: []*schedulepb.Figures{f}}
				longest = max(longest, c.stuckFor(in, []Proposal{{Blocked: "m1 is still compacting"}}))
			}
			if (longest >= maxRecoveryWait) != story.stuck {
				t.Errorf("the recovery has been stuck for up to %v; want it to fail: %v", longest, story.stuck)
			}
		}
		t.Run(story.name, func(t *testing.T) { virtual.Test(t, test) })
	}
}
