package autocompact

import (
	"context"
	"time"

	"github.com/dustin/go-humanize/english"
	"go.uber.org/zap"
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
func (c *Compactor) keepRevisions(ctx context.Context) (time.Duration, error) {
	keep := c.retention.Revisions
	left := resumeTime - time.Since(c.elected)
	if left > 0 && c.frees(c.cluster.Revision()-keep) {
		now, interval := c.cluster.Now(), SampleInterval(resumeTime)
		if old, found := c.expired(now, resumeTime); !found || !c.frees(old.Revision-keep) {
			return min(left, interval), c.sampleIfDue(ctx, now, old.Time, interval)
		}
	}
	return 0, c.compact(ctx, c.cluster.Revision()-keep, "retention is "+english.Plural(int(keep), "revision", ""),
		"revision", zap.Int64("revision-compaction-retention", keep))
}
