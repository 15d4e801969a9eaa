package maintainer

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

const (
	// Near the quota, the history is sampled and compacted in steps of a 64th of the quota.
	stepsInQuota = 64
	// The retention is reduced if the content needs more than tooLarge of the quota, until it needs smallEnough.
	tooLarge, smallEnough = 0.85, 0.75
)

// trim keeps the history as short as the settings allow while this member leads, and space is scarce. The usual
// compactions keep up to a tenth more than the window, and a burst in this tenth can have any size.
func (r *roomMaker) trim(ctx context.Context) {
	history, step := retention{r.host, r.workers.view.samples}, r.Limit.Bytes()/stepsInQuota
	window, sampled := r.Config.AutoCompaction.Period, r.Pace.Written()
	for range r.looks(ctx, r.wakeTrim) {
		if !r.IsLeader() || !r.Config.AutoCompaction.Enabled() || len(r.State.Alarms.List(pb.AlarmType_CORRUPT)) > 0 {
			continue
		}
		var err error
		if written := r.Pace.Written(); window > 0 && written-sampled > max(step, leastMargin/4) {
			_, expired, _ := history.Expired(r.Now(), window)
			sampled, err = written, history.Sample(ctx, r.Now(), expired)
		}
		if err == nil && r.State.Backend.Sizes().Live() > r.Limit.Bytes()/2 {
			err = r.compact(ctx, history, step)
		}
		if err != nil && ctx.Err() == nil {
			r.Logger.Warn("failed to compact near the quota; retrying", zap.Error(err))
		}
	}
}

// compact compacts the history if that frees at least step bytes.
func (r *roomMaker) compact(ctx context.Context, history retention, step int64) error {
	compacted, rev := r.State.Store.CompactRevision(), r.workers.view.compactable()
	shortest := r.expired(r.Config.Upkeep.MinRetention, 0)
	if max(rev, shortest) <= compacted {
		return nil
	}
	a := r.State.Store.Account(ctx)
	soon := r.soonCompactable(r.Config.AutoCompaction.Period)
	if r.exceeds(a, soon, tooLarge) && a.Packed(rev)-a.Packed(shortest) >= step {
		for _, s := range r.State.Timeline.After(rev) {
			if s.Revision == shortest || !r.exceeds(a, s.Revision, smallEnough) && s.Revision < shortest {
				return r.reduce(ctx, s)
			}
		}
	}
	if a.Packed(compacted)-a.Packed(rev) < step || len(r.Alarms()) > 0 { // after an alarm, the recovery compacts
		return nil
	}
	return history.Compact(ctx, rev, fmt.Sprintf("compacted at revision %d, as far as retention allows", rev))
}

// exceeds reports whether the content would need more than a share of the quota after a compaction at rev.
func (r *roomMaker) exceeds(a mvcc.Account, rev int64, share float64) bool {
	return float64(a.Packed(rev)) > share*float64(r.Limit.Bytes())
}

// reduce compacts at a sample inside the window. The event comes first, so that no such compaction is without one.
func (r *roomMaker) reduce(ctx context.Context, at apply.Sample) error {
	reason := fmt.Sprintf("the history of %v does not fit into the quota; compacting at revision %d keeps %v "+
		"(--upkeep-min-retention)", r.Config.AutoCompaction.Period, at.Revision, r.Now().Sub(at.Time).Round(time.Second))
	if err := r.note(ctx, &schedulepb.Event{Kind: schedulepb.Kind_COMPACT, Reason: reason}); err != nil {
		return err
	}
	return r.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: at.Revision}})
}

// expired returns the newest revision that is older than a retention, or will be so within the given time. The result
// is 0 if there is none, or if the retention is 0.
func (r *roomMaker) expired(retention, within time.Duration) int64 {
	if retention <= 0 {
		return 0
	}
	interval := maintenance.SampleInterval(r.Config.AutoCompaction.Period)
	s, _ := apply.Expired(r.State.Timeline.After(0), r.Now(), retention-within, interval)
	return s.Revision
}

// soonCompactable returns the newest revision that a retention allows to compact while a write waits. The time of a
// write is known only from the next sample, so a whole burst may seem a moment too young.
func (r *roomMaker) soonCompactable(retention time.Duration) int64 {
	return max(r.workers.view.compactable(), r.expired(retention, 3*roomLook))
}
