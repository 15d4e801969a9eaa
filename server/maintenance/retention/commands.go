package retention

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// This file passes samples and compactions through the Raft log.

// plainTerm marks the samples that this member takes as leader while the log must be plain. A plain log cannot contain
// them, so the next leader starts without them, as in etcd.
const plainTerm = math.MaxUint64

// Sample records the current revision, and drops the samples that are older than dropBefore.
func (c Compactor) Sample(ctx context.Context, now, dropBefore time.Time) error {
	ages := c.Self.Timeline.Ages()
	req := &pb.RetentionSampleRequest{TimeUnixNano: now.UnixNano()}
	dropBefore = ages.Stamp(now, dropBefore)
	if !dropBefore.IsZero() {
		req.DropBeforeUnixNano = dropBefore.UnixNano()
	}
	err := c.Self.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{RetentionSample: req})
	if errors.Is(err, raftnode.ErrPlainLog) {
		ages.Add(autocompact.Sample{Time: now, Revision: c.Self.Store.Revision()}, plainTerm, dropBefore)
		return nil
	}
	return err
}

// Compact compacts at a revision that the retention keep allows, and records why. If the retention has changed, it does
// nothing, and returns an error that wraps context.Canceled.
func (c Compactor) Compact(ctx context.Context, keep autocompact.Retention, rev int64, why string) error {
	if err := c.confirm(ctx, keep); err != nil {
		return err
	}
	return c.CompactAt(ctx, rev, why)
}

// CompactAt compacts at a revision, whatever the retention is, and records why.
func (c Compactor) CompactAt(ctx context.Context, rev int64, why string) error {
	err := c.propose(ctx, rev)
	if errors.Is(err, mvcc.ErrCompacted) {
		return nil // already compacted by a client or by an earlier leader
	}
	if err != nil {
		return err
	}
	event := &schedulepb.Event{Type: schedulepb.Event_COMPACTED, Kind: schedulepb.Kind_COMPACT, Reason: why}
	err = c.Self.Log.Note(ctx, c.Self.Clock(), event)
	if err != nil && ctx.Err() == nil && !errors.Is(err, raftnode.ErrPlainLog) {
		c.Self.Logger.Warn("failed to record an automatic compaction in the maintenance history", zap.Error(err))
	}
	return nil
}

// Shorten is like Compact, for a revision inside the window. It records its event first, so that no such compaction is
// without one.
func (c Compactor) Shorten(ctx context.Context, keep autocompact.Retention, rev int64, why string) error {
	if err := c.confirm(ctx, keep); err != nil {
		return err
	}
	event := &schedulepb.Event{Kind: schedulepb.Kind_COMPACT, Reason: why}
	if err := c.Self.Log.Note(ctx, c.Self.Clock(), event); err != nil {
		return err
	}
	return c.propose(ctx, rev)
}

var errRetentionChanged = fmt.Errorf("the retention has changed: %w", context.Canceled)

// confirm returns an error unless keep is still the retention. A leader may not have applied the latest policy yet, and
// a compaction cannot be undone.
func (c Compactor) confirm(ctx context.Context, keep autocompact.Retention) error {
	if err := c.Self.Node.LinearizableRead(ctx); err != nil {
		return err
	}
	if c.Self.Settings.Retention() != keep {
		return errRetentionChanged
	}
	return nil
}

// propose puts a compaction into the log. Each member applies it with mvcc.Store.Compact.
func (c Compactor) propose(ctx context.Context, rev int64) error {
	return c.Self.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: rev}})
}
