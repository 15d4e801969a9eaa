package likeetcd

import (
	"context"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/maintenance/retention"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

const (
	// longestCycle is the longest time between two periodic compactions, apart from the first.
	longestCycle = time.Hour
	// samplesPerCycle is how often a member notes its revision between two periodic compactions.
	samplesPerCycle = 10
	// revisionCycle is the time between two compactions that keep a number of revisions.
	revisionCycle = 5 * time.Minute
)

// Compact compacts the history on etcd's schedule, until ctx ends. The schedule begins anew with each start of the member. Only the leader
// compacts. After a failure, it tries again at its next opportunity.
func Compact(ctx context.Context, me *self.Self) {
	keep := me.Config.AutoCompaction
	compact := func(rev int64) (done bool) {
		if !me.Node.IsLeader() {
			return false
		}
		why := fmt.Sprintf("compacted at revision %d: retention is %s", rev, &keep)
		return rev <= me.Store.CompactRevision() || retention.Compactor{Self: me}.CompactAt(ctx, rev, why) == nil
	}
	switch {
	case keep.Period > 0:
		keepPeriod(ctx, keep.Period, me.Store.Revision, compact)
	case keep.Revisions > 0:
		for routine.Sleep(ctx, revisionCycle) == nil {
			if rev := me.Store.Revision() - keep.Revisions; rev > 0 {
				compact(rev)
			}
		}
	}
}

// keepPeriod compacts for the first time after a whole period, and then once in each cycle, at the revision of a period ago.
func keepPeriod(ctx context.Context, period time.Duration, revision func() int64, compact func(rev int64) bool) {
	cycle := min(period, longestCycle)
	step := max(cycle/samplesPerCycle, time.Millisecond)
	samples, compacted := []int64{revision()}, int64(0)
	for due := time.Now().Add(period); routine.Sleep(ctx, step) == nil; {
		if oldest := samples[0]; !time.Now().Before(due) && oldest != compacted && compact(oldest) {
			compacted, due = oldest, time.Now().Add(cycle)
		}
		samples = append(samples, revision())
		if len(samples) > int(period/step)+1 {
			samples = samples[1:]
		}
	}
}
