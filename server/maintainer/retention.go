package maintainer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// retention implements maintenance.Cluster, which the compactor uses.
type retention struct {
	clock    func() time.Time
	store    *mvcc.Store
	schedule replicatedSchedule
	node     raft
	log      commands
	logger   *zap.Logger
	samples  samples
}

// samples contains the revisions that were current at certain times. They show which revisions are old enough for a compaction.
type samples struct {
	replicated *apply.Timeline
	// own contains the samples that this member takes as leader while the log must be plain. A plain log cannot contain these samples, so
	// the next leader starts without them, as in etcd.
	own *apply.Timeline
}

// expired returns the newest sample that is at least as old as the window. ok is false if there is none.
func (s samples) expired(now time.Time, window time.Duration) (_ apply.Sample, ok bool) {
	return apply.Expired(s.all(), now, window, maintenance.SampleInterval(window))
}

// all returns the samples in the order of their times.
func (s samples) all() []apply.Sample {
	all := append(s.replicated.After(0), s.own.After(0)...)
	slices.SortStableFunc(all, func(a, b apply.Sample) int { return a.Time.Compare(b.Time) })
	return all
}

// last returns the time of the newest sample, or the zero time if there is none.
func (s samples) last() time.Time {
	if last := s.own.Last(); last.After(s.replicated.Last()) {
		return last
	}
	return s.replicated.Last()
}

func (r retention) Now() time.Time                 { return r.clock() }
func (r retention) IsLeader() bool                 { return r.node.IsLeader() }
func (r retention) LeaderChanged() <-chan struct{} { return r.node.LeaderChanged() }
func (r retention) Revision() int64                { return r.store.Revision() }
func (r retention) CompactRevision() int64         { return r.store.CompactRevision() }

func (r retention) Expired(now time.Time, window time.Duration) (rev int64, at time.Time, ok bool) {
	s, ok := r.samples.expired(now, window)
	return s.Revision, s.Time, ok
}

func (r retention) LastSample() time.Time { return r.samples.last() }

func (r retention) Sample(ctx context.Context, now, dropBefore time.Time) error {
	req := &pb.RetentionSampleRequest{TimeUnixNano: now.UnixNano()}
	if !dropBefore.IsZero() {
		req.DropBeforeUnixNano = dropBefore.UnixNano()
	}
	err := r.log.ProposeOwn(ctx, &pb.InternalRaftRequest{RetentionSample: req})
	if errors.Is(err, raftnode.ErrPlainLog) {
		r.samples.own.Add(apply.Sample{Time: now, Revision: r.store.Revision()}, dropBefore)
		return nil
	}
	return err
}

// proposeCompaction compacts at rev, and records nothing in the maintenance history.
func (r retention) proposeCompaction(ctx context.Context, rev int64) error {
	return r.log.ProposeOwn(ctx, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: rev}})
}

func (r retention) Compact(ctx context.Context, rev int64, why string) error {
	err := r.proposeCompaction(ctx, rev)
	if errors.Is(err, mvcc.ErrCompacted) {
		return nil // already compacted by a client or by an earlier leader
	}
	if err != nil {
		return err
	}
	err = r.schedule.note(ctx, &schedulepb.Event{Type: schedulepb.Event_COMPACTED, Kind: schedulepb.Kind_COMPACT, Reason: why})
	if err != nil && ctx.Err() == nil && !errors.Is(err, raftnode.ErrPlainLog) {
		r.logger.Warn("failed to record an automatic compaction in the maintenance history", zap.Error(err))
	}
	return nil
}

// describeRetention returns the retention of a member for the status.
func describeRetention(cfg *config.Config) string {
	switch r := cfg.AutoCompaction; {
	case r.Revisions > 0:
		return english.Plural(int(r.Revisions), "revision", "")
	case r.Period <= 0:
		return "unlimited"
	case cfg.Upkeep.MinRetention > 0:
		return fmt.Sprintf("%s, or at least %s near the quota", r.String(), retentionText(cfg.Upkeep.MinRetention))
	default:
		return r.String()
	}
}
