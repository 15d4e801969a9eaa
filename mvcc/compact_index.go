package mvcc

import (
	"context"
	"runtime"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc/index"
)

// compactIndex compacts the index, and tells d which changes to delete.
// BenchmarkCompactFew shows the gain of a compaction without a hash.
func (s *Store) compactIndex(ctx context.Context, job *compaction, d *deletion) error {
	if !job.resumed && s.cfg.SkipCompactionHash != nil && s.cfg.SkipCompactionHash() {
		dropped, err := walkIndex(ctx, s, func(rest pause) (*index.Dropped, error) {
			return s.index.Drop(job.rev, rest)
		})
		if err != nil {
			return err
		}
		d.dropped, d.info.Keys, d.info.IndexHold = &dropped.Revisions, dropped.Keys, dropped.LongestHold
		s.accountant.dropped(dropped.Freed)
		return nil
	}
	kept, err := walkIndex(ctx, s, func(rest pause) (*index.Kept, error) { return s.index.Compact(job.rev, rest) })
	if err != nil {
		return err
	}
	d.kept, d.info.Keys, d.info.IndexHold = &kept.Revisions, kept.Keys, kept.LongestHold
	s.accountant.dropped(kept.Freed)
	// If nothing is kept, the hash covers the changes that the previous compaction has left. They are unknown if that
	// compaction was merged into this one.
	some := kept.Revisions.Len() > 0
	if !job.resumed && (some || !job.merged) {
		filter := hashFilter{listed: kept.Revisions, only: some}
		d.hash = &historyHasher{without: newHasher(job.rev, job.previous, filter), someKept: some}
	}
	return nil
}

// indexSizes bounds the keys that a walk through the index visits in one chunk.
var indexSizes = pace.Sizes{First: 10_000, Most: 200_000}

// pause is called between two holds of the index's lock, with the number of keys visited.
type pause = func(keys int) error

// walkIndex runs a walk through the index at the pace of background work. It sorts the result.
func walkIndex[R interface{ Sort() }](ctx context.Context, s *Store, walk func(rest pause) (R, error)) (R, error) {
	job := s.cfg.Pace.Start(indexSizes)
	defer job.Close()
	paced := pace.With(ctx, job)
	result, err := walk(func(keys int) error {
		// Let goroutines that wait for the lock take it before the next hold. On a busy member, hundreds of others
		// would run first, which an urgent walk cannot afford.
		if !job.Urgent() {
			runtime.Gosched()
		}
		return pace.Spent(paced, keys)
	})
	if err != nil {
		return result, err
	}
	result.Sort()
	return result, nil
}
