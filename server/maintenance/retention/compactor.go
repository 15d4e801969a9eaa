// Package retention compacts the history that is older than the retention. The comment of package autocompact explains
// the time window, and names the three files to read; compactor.go is the first.
package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// Compactor compacts the history automatically. It runs on every member, but acts only on the leader.
//
// A crash or an election loses nothing, because samples and compactions are commands in the Raft log. The next leader
// finds the same samples, and proposes the compaction that is due.
type Compactor struct{ Self *self.Self }

// Run follows the retention of the flags and of the policy until ctx ends.
func (c Compactor) Run(ctx context.Context) {
	for ctx.Err() == nil {
		c.follow(ctx, c.Self.Settings.Retention())
	}
}

// follow takes a step when this member becomes the leader, and then at least once per interval while it leads. It
// returns when the retention is no longer keep.
func (c Compactor) follow(ctx context.Context, keep autocompact.Retention) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	leaderChanged, elected := c.Self.Node.LeaderChanged(), time.Now()
	for {
		policyChanged := c.Self.Schedule.Changed()
		if c.Self.Settings.Retention() != keep {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-policyChanged:
			continue
		case <-leaderChanged:
			leaderChanged, elected = c.Self.Node.LeaderChanged(), time.Now()
		case <-timer.C:
		}
		if !keep.Enabled() {
			continue
		}
		// The interval begins before the step, which takes a while under load. Otherwise, more history would be kept.
		interval := intervalOf(keep)
		timer.Reset(interval)
		if !c.Self.Node.IsLeader() {
			continue
		}
		next, err := c.step(ctx, keep, elected)
		if err != nil && !errors.Is(err, context.Canceled) {
			c.Self.Logger.Warn("auto compaction failed; retrying", zap.Error(err), zap.Duration("in", interval))
		} else if next != 0 {
			timer.Reset(next)
		}
	}
}

// intervalOf returns the longest time between two steps.
func intervalOf(keep autocompact.Retention) time.Duration {
	if keep.Period > 0 {
		return autocompact.SampleInterval(keep.Period)
	}
	return revisionInterval
}

// step compacts if a compaction is due. It returns the time until the next step, or 0 for the usual interval.
func (c Compactor) step(ctx context.Context, keep autocompact.Retention, elected time.Time) (time.Duration, error) {
	if keep.Period > 0 {
		return c.keepWindow(ctx, keep)
	}
	return c.keepRevisions(ctx, keep, elected)
}

// keepWindow takes a sample if one is due, and compacts at the newest sample that is older than the window.
func (c Compactor) keepWindow(ctx context.Context, keep autocompact.Retention) (next time.Duration, err error) {
	now := c.Self.Clock()
	old, found := c.Expired(now, keep.Period)
	err = c.sampleIfDue(ctx, now, old.Time, intervalOf(keep))
	if err == nil && found {
		err = c.compactWithLog(ctx, keep, old.Revision, fmt.Sprintf("retention is %s", keep.Period), "periodic",
			zap.Duration("compact-period", keep.Period), zap.Time("sampled", old.Time))
	}
	return c.untilDue(now, keep), err
}

// Expired returns the newest sample that is at least as old as the window at the given time.
func (c Compactor) Expired(at time.Time, window time.Duration) (_ autocompact.Sample, found bool) {
	samples := c.Self.Timeline.Ages().Dated(c.Self.Clock())
	return autocompact.Expired(samples, at, window, autocompact.SampleInterval(window))
}

// lastSample returns the time of the newest sample, or the zero time if there is none.
func (c Compactor) lastSample() time.Time { return c.Self.Timeline.Ages().Last(c.Self.Clock()) }

// sampleIfDue takes a sample unless the last one is younger than interval. expired is the time of the sample that
// justifies a compaction, or zero. Older samples are dropped. That one is kept, because the next step needs it if the
// compaction fails.
func (c Compactor) sampleIfDue(ctx context.Context, now, expired time.Time, interval time.Duration) error {
	last := c.lastSample()
	if !last.IsZero() && now.Sub(last) < interval {
		return nil
	}
	return c.Sample(ctx, now, expired)
}

// compactWithLog compacts at rev, and writes etcd's log lines for the mode.
func (c Compactor) compactWithLog(
	ctx context.Context, keep autocompact.Retention, rev int64, keeps, mode string, why ...zap.Field,
) error {
	if !c.frees(rev) {
		return nil
	}
	start := time.Now()
	log := c.Self.Logger.With(zap.Int64("revision", rev)).With(why...)
	log.Info("starting auto " + mode + " compaction")
	if err := c.Compact(ctx, keep, rev, fmt.Sprintf("compacted at revision %d: %s", rev, keeps)); err != nil {
		return err
	}
	log.Info("completed auto "+mode+" compaction", zap.Duration("took", time.Since(start)))
	return nil
}

// frees reports whether a compaction at rev has any history to delete.
func (c Compactor) frees(rev int64) bool { return rev > max(c.Self.Store.CompactRevision(), 1) }

// untilDue returns the time until the next sample is due, or until an old one expires. Both follow from the replicated
// samples, so a new leader keeps to the times of the previous one. began is the start of the last step.
func (c Compactor) untilDue(began time.Time, keep autocompact.Retention) time.Duration {
	interval := intervalOf(keep)
	due := began.Add(interval)
	advance := func(to time.Time) {
		if to.After(began) && to.Before(due) {
			due = to
		}
	}
	advance(c.lastSample().Add(interval))
	if old, found := c.Expired(due, keep.Period); found {
		advance(old.Time.Add(keep.Period))
	}
	return max(1, min(interval, due.Sub(c.Self.Clock()))) // the clock may have been set back
}
