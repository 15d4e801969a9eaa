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
			job, account := &schedulepb.Job{Job: JobCompaction}, &schedulepb.Account{History: 1 << 30}
			c := &Coordinator{opened: map[uint64]time.Time{1: time.Now()}}
			in := PlanInput{
				Run:     &schedulepb.Run{Id: 1},
				Members: []*schedulepb.Figures{{FullDisk: disk, Jobs: []*schedulepb.Job{job}, Account: account}},
			}
			stuckAfter := func(revisions, history int64) (stuck time.Duration) {
				for range 2 * maxRecoveryWait / urgentPollInterval {
					time.Sleep(urgentPollInterval)
					job.Done += revisions
					account.History += history
					stuck = c.stuckFor(in, []Proposal{{Blocked: "m1 is still deleting compacted revisions"}})
				}
				return stuck
			}
			if stuck := stuckAfter(1000, 0); stuck > 0 {
				t.Errorf("stuck for %v, although the compaction advances", stuck)
			}
			if stuck := stuckAfter(0, -1000); stuck > 0 {
				t.Errorf("stuck for %v, although the compaction advances within one revision", stuck)
			}
			if stuck := stuckAfter(0, 1000); stuck < maxRecoveryWait {
				t.Errorf("stuck for only %v, although the compaction hangs, and only clients delete keys", stuck)
			}
			if stuck := stuckAfter(0, 0); stuck < maxRecoveryWait {
				t.Errorf("stuck for only %v, although the compaction hangs", stuck)
			}
		}
		t.Run(name, func(t *testing.T) { virtual.Test(t, test) })
	}
}
