package autocompact

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// samplesPerWindow is the minimum number of samples in a retention window.
	samplesPerWindow = 10
	// maxSampleInterval is the longest time between two samples. Windows longer than 1 h therefore have more than samplesPerWindow samples.
	maxSampleInterval = 6 * time.Minute
)

// Cluster is the part of the server that the compactor needs. Its methods are safe for concurrent use.
type Cluster interface {
	// Now returns the time of this member's clock.
	Now() time.Time
	IsLeader() bool
	// LeaderChanged returns a channel that is closed at the next change of leader.
	LeaderChanged() <-chan struct{}
	Revision() int64
	CompactRevision() int64
	// Ages returns the samples that this member has applied.
	Ages() *Record
	// Sample records the current revision through the log, and drops samples that are older than dropBefore.
	Sample(ctx context.Context, now, dropBefore time.Time) error
	// Compact compacts at rev through the log, and records an event with the reason.
	Compact(ctx context.Context, rev int64, why string) error
}

// Compactor compacts the history automatically. It runs on every member, but acts only on the leader.
//
// A crash or an election loses nothing, because samples and compactions are commands in the Raft log. The next leader
// finds the same samples, and proposes the compaction that is due.
type Compactor struct {
	cluster   Cluster
	retention Retention
	logger    *zap.Logger
	loop      routine.Loop
	// elected is the time of the last change of leader, or of the start. Only the goroutine of loop uses it.
	elected time.Time
}

// StartCompactor returns a running Compactor. Close stops it.
func StartCompactor(cluster Cluster, retention Retention, logger *zap.Logger) *Compactor {
	c := &Compactor{cluster: cluster, retention: retention, logger: logger}
	if retention.Enabled() {
		c.loop.Start(c.run)
	}
	return c
}

// Close stops the compactor and blocks until its current step has ended.
func (c *Compactor) Close() { c.loop.Stop() }

// SampleInterval returns the time between two samples for a retention window.
func SampleInterval(window time.Duration) time.Duration {
	return max(min(window/samplesPerWindow, maxSampleInterval), time.Millisecond)
}

// run takes a step when this member becomes the leader, and then at least once per interval while it leads.
func (c *Compactor) run(ctx context.Context) {
	interval := revisionInterval
	if c.retention.Period > 0 {
		interval = SampleInterval(c.retention.Period)
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	changed := c.cluster.LeaderChanged()
	c.elected = time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			changed = c.cluster.LeaderChanged()
			c.elected = time.Now()
		case <-timer.C:
		}
		// The interval begins before the step, which takes a while under load. Otherwise, more history would be kept.
		timer.Reset(interval)
		if !c.cluster.IsLeader() {
			continue
		}
		next, err := c.step(ctx, interval)
		if err != nil && !errors.Is(err, context.Canceled) {
			c.logger.Warn("auto compaction failed; retrying", zap.Error(err), zap.Duration("in", interval))
		} else if next != 0 {
			timer.Reset(next)
		}
	}
}

// step compacts if a compaction is due. It returns the time until the next step, or 0 for the usual interval.
func (c *Compactor) step(ctx context.Context, interval time.Duration) (next time.Duration, err error) {
	if c.retention.Period > 0 {
		return c.keepWindow(ctx, interval)
	}
	return c.keepRevisions(ctx)
}

// keepWindow takes a sample if one is due, and compacts at the newest sample that is older than the window.
func (c *Compactor) keepWindow(ctx context.Context, interval time.Duration) (time.Duration, error) {
	now := c.cluster.Now()
	old, found := c.expired(now, c.retention.Period)
	err := c.sampleIfDue(ctx, now, old.Time, interval)
	if err == nil && found {
		err = c.compact(ctx, old.Revision, fmt.Sprintf("retention is %s", c.retention.Period), "periodic",
			zap.Duration("compact-period", c.retention.Period), zap.Time("sampled", old.Time))
	}
	return c.untilDue(now, interval), err
}

// expired returns the newest sample that is at least as old as the window at the given time.
func (c *Compactor) expired(at time.Time, window time.Duration) (_ Sample, found bool) {
	return Expired(c.cluster.Ages().Dated(c.cluster.Now()), at, window, SampleInterval(window))
}

// lastSample returns the time of the newest sample, or the zero time if there is none.
func (c *Compactor) lastSample() time.Time { return c.cluster.Ages().Last(c.cluster.Now()) }

// sampleIfDue takes a sample unless the last one is younger than interval. expired is the time of the sample that
// justifies a compaction, or zero. Older samples are dropped. That one is kept, because the next step needs it if the
// compaction fails.
func (c *Compactor) sampleIfDue(ctx context.Context, now, expired time.Time, interval time.Duration) error {
	if last := c.lastSample(); !last.IsZero() && now.Sub(last) < interval {
		return nil
	}
	return c.cluster.Sample(ctx, now, expired)
}

// compact compacts at rev, and writes etcd's log lines for the mode.
func (c *Compactor) compact(ctx context.Context, rev int64, keeps, mode string, why ...zap.Field) error {
	if !c.frees(rev) {
		return nil
	}
	start := time.Now()
	log := c.logger.With(zap.Int64("revision", rev)).With(why...)
	log.Info("starting auto " + mode + " compaction")
	if err := c.cluster.Compact(ctx, rev, fmt.Sprintf("compacted at revision %d: %s", rev, keeps)); err != nil {
		return err
	}
	log.Info("completed auto "+mode+" compaction", zap.Duration("took", time.Since(start)))
	return nil
}

// frees reports whether a compaction at rev has any history to delete.
func (c *Compactor) frees(rev int64) bool { return rev > max(c.cluster.CompactRevision(), 1) }

// untilDue returns the time until the next sample is due, or until an old one expires. Both follow from the replicated
// samples, so a new leader keeps to the times of the previous one. began is the start of the last step.
func (c *Compactor) untilDue(began time.Time, interval time.Duration) time.Duration {
	due := began.Add(interval)
	advance := func(to time.Time) {
		if to.After(began) && to.Before(due) {
			due = to
		}
	}
	advance(c.lastSample().Add(interval))
	if old, found := c.expired(due, c.retention.Period); found {
		advance(old.Time.Add(c.retention.Period))
	}
	return max(1, min(interval, due.Sub(c.cluster.Now()))) // the clock may have been set back
}
