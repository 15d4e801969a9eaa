package maintenance

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A requested recovery waits for a compaction while it advances, however long that takes, and even on a full disk.
func TestRecoveryWaitsOnlyForACompactionThatAdvances(t *testing.T) {
	for name, disk := range map[string]*schedulepb.FullDisk{"free disk": nil, "full disk": {Path: "/data"}} {
		test := func(t *testing.T) {
			job := &schedulepb.Job{Job: JobCompaction}
			c := &Coordinator{opened: map[uint64]time.Time{1: time.Now()}}
			in := PlanInput{
				Run:     &schedulepb.Run{Id: 1},
				Members: []*schedulepb.Figures{{FullDisk: disk, Jobs: []*schedulepb.Job{job}}},
			}
			stuckAfter := func(perPoll int64) (stuck time.Duration) {
				for range 2 * maxRecoveryWait / urgentPollInterval {
					time.Sleep(urgentPollInterval)
					job.Done += perPoll
					stuck = c.stuckFor(in, []Proposal{{Blocked: "m1 is still deleting compacted revisions"}})
				}
				return stuck
			}
			if stuck := stuckAfter(1000); stuck > 0 {
				t.Errorf("stuck for %v, although the compaction advances", stuck)
			}
			if stuck := stuckAfter(0); stuck < maxRecoveryWait {
				t.Errorf("stuck for only %v, although the compaction hangs", stuck)
			}
		}
		t.Run(name, func(t *testing.T) { virtual.Test(t, test) })
	}
}
