package retention

import (
	"context"
	"time"

	"github.com/dustin/go-humanize/english"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
)

const (
	// revisionInterval is the time between two compactions if retention is a number of revisions. Source: etcd.
	revisionInterval = 5 * time.Minute
	// resumeTime is the time for which a new leader postpones such a compaction, so that watchers can resume.
	resumeTime = time.Minute
)

// keepRevisions compacts everything except the newest revisions.
//
// Watchers reconnect after a restart or an election, and a compaction at this moment would cancel them. So a new leader
// waits for resumeTime. It takes samples meanwhile, from which a successor learns how long the compaction has waited
// already. Otherwise, a cluster that keeps no leader for resumeTime would never compact.
func (c Compactor) keepRevisions(
	ctx context.Context, keep autocompact.Retention, elected time.Time,
) (next time.Duration, err error) {
	rev := c.Self.Store.Revision() - keep.Revisions
	left := resumeTime - time.Since(elected)
	if left > 0 && c.frees(rev) {
		now, interval := c.Self.Clock(), autocompact.SampleInterval(resumeTime)
		old, found := c.Expired(now, resumeTime)
		if !found || !c.frees(old.Revision-keep.Revisions) {
			return min(left, interval), c.sampleIfDue(ctx, now, old.Time, interval)
		}
	}
	keeps := "retention is " + english.Plural(int(keep.Revisions), "revision", "")
	return 0, c.compactWithLog(ctx, keep, rev, keeps, "revision",
		zap.Int64("revision-compaction-retention", keep.Revisions))
}
