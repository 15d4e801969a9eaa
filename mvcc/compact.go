package mvcc

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// A compaction at revision R takes the steps below. After a crash at any point, Open continues with step 3.
//
//	apply goroutine  1  raise the compacted revision to R, so that no lower one can be read
//	                 2  add scheduledCompactRev = R to the open batch
//	background       3  wait until this batch and all changes up to R are durable
//	                 4  wait until no reader has pinned a revision below R
//	                 5  compact the index, which yields the revisions to keep
//	                 6  scan the file up to R in pieces, and delete the other revisions once no hash needs them
//	                 7  with the last piece, write finishedCompactRev = R
//
// Step 6 always starts at the beginning of the file. Repeating it does no harm; it just finds less to delete.

// CompactionInfo describes a compaction that has finished.
type CompactionInfo struct {
	Revision     int64
	Scanned      int           // changes examined
	Deleted      int           // changes deleted
	Keys         int           // keys left in the index
	Duration     time.Duration // of the background work
	LongestPiece time.Duration // longest piece, without the pause after it
	IndexHold    time.Duration // longest time for which the index was locked without a break
}

// CompactionProgress is the progress of the running compaction. If the compaction was interrupted, only Revision is set.
type CompactionProgress struct {
	Revision    int64
	Done, Total int64 // main revisions, counted from the first one in the file
	Deleted     int   // changes deleted so far
	Took        time.Duration
	// PieceDeleted and PieceTook describe the latest piece.
	PieceDeleted int
	PieceTook    time.Duration
}

// pieceSizes bounds the number of changes that one piece of a compaction examines. While there are requests, pieces are
// short and take a small share of the time. A compaction still completes within seconds.
var pieceSizes = pace.Sizes{First: 2000, Least: 200, Most: 50_000, Busy: 2000, Share: 0.3}

// pieceBytes bounds the total size of the changes in one piece. The compaction also computes a hash of all changes, which
// takes long if they are large.
const pieceBytes = 16 << 20

// scheduleRetry is the pause between two checks in step 3 (see above). A failed compaction is retried after 100 times
// this long.
const scheduleRetry = 10 * time.Millisecond

// compaction is a job for the compactor.
type compaction struct {
	rev      int64
	previous int64 // the compacted revision before this compaction, -1 for none
	resumed  bool  // an earlier attempt may have deleted changes, so no hash can be computed
	done     chan struct{}
}

// compactor runs compactions one after the other on its own goroutine, which exists between start and stop.
type compactor struct {
	store *Store
	wake  chan struct{} // capacity 1; signals that queue is not empty
	loop  routine.Loop

	mu    sync.Mutex
	queue []*compaction // the first one is running
}

func (c *compactor) init(s *Store) {
	c.store = s
	c.wake = make(chan struct{}, 1)
}

func (c *compactor) start() { c.loop.Start(c.run) }

// stop ends the goroutine and keeps the queue.
func (c *compactor) stop() { c.loop.Stop() }

// drop empties the queue. It may be called only after stop.
func (c *compactor) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, job := range c.queue {
		close(job.done)
	}
	c.queue = nil
}

func (c *compactor) add(job *compaction) {
	job.done = make(chan struct{})
	c.mu.Lock()
	c.queue = append(c.queue, job)
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *compactor) pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue)
}

// idle returns a channel that is closed when all compactions in the queue are finished.
func (c *compactor) idle() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.queue); n > 0 {
		return c.queue[n-1].done
	}
	done := make(chan struct{})
	close(done)
	return done
}

func (c *compactor) run(ctx context.Context) {
	for {
		c.mu.Lock()
		var job *compaction
		if len(c.queue) > 0 {
			job = c.queue[0]
		}
		c.mu.Unlock()
		if job == nil {
			select {
			case <-c.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		if err := c.store.compact(ctx, job); err != nil {
			job.resumed = true
			if ctx.Err() != nil {
				return
			}
			c.store.logger.Error("compaction failed, will try again", zap.Int64("revision", job.rev), zap.Error(err))
			if routine.Sleep(ctx, 100*scheduleRetry) != nil {
				return
			}
			continue
		}
		c.mu.Lock()
		c.queue = c.queue[1:]
		c.mu.Unlock()
		close(job.done)
	}
}

// Compact makes rev the lowest revision that can be read. This takes effect immediately, and Compact records it in
// batch. The changes that can no longer be read are deleted in the background. done is closed when the deletion is
// complete and durable, or when the store is closed or replaced before that.
//
// Compact returns ErrCompacted if rev is not above the compacted revision. In this case, done is closed when all
// earlier compactions are finished. Compact returns ErrFutureRevision if rev is above the current revision. Only the
// apply goroutine may call Compact.
func (s *Store) Compact(batch *backend.Batch, rev int64) (done <-chan struct{}, err error) {
	previous := s.CompactRevision()
	switch {
	case rev <= previous:
		return s.compactor.idle(), ErrCompacted
	case rev > s.Revision():
		return nil, ErrFutureRevision
	}
	s.pins.setFloor(rev)
	batch.Put(schema.Meta, []byte(schema.MetaScheduledCompaction), revision.Start(rev))
	job := &compaction{rev: rev, previous: previous}
	s.compactor.add(job)
	return job.done, nil
}

// compact does the background work of a compaction.
func (s *Store) compact(ctx context.Context, job *compaction) error {
	started := time.Now()
	if err := s.awaitScheduled(ctx, job.rev); err != nil {
		return err
	}
	if err := s.pins.wait(ctx, job.rev); err != nil {
		return err
	}
	kept, err := s.walkIndex(ctx, func(rest func(int) error) (*index.Kept, error) { return s.index.Compact(job.rev, rest) })
	if err != nil {
		return err
	}
	s.checkpoints.compacted.Store(job.rev)
	some := kept.Revisions.Len() > 0
	hash := &historyHasher{without: newHasher(job.rev, job.previous, kept, some), someKept: some}
	info := CompactionInfo{Revision: job.rev, Keys: kept.Keys, IndexHold: kept.LongestHold}
	if err := s.deletePieces(ctx, job.rev, kept, hash, &info); err != nil {
		return err
	}
	info.Duration = time.Since(started)
	if !job.resumed {
		s.hashes.add(hash.result())
	}
	s.logger.Info("finished scheduled compaction", zap.Int64("compact-revision", job.rev),
		zap.Duration("took", info.Duration), zap.Int("deleted", info.Deleted), zap.Uint32("hash", hash.result().Hash))
	if s.cfg.OnCompaction != nil {
		s.cfg.OnCompaction(info)
	}
	return nil
}

// indexSizes bounds the keys that a walk through the index visits in one piece.
var indexSizes = pace.Sizes{First: 10_000, Least: 1000, Most: 200_000}

// walkIndex runs a walk through the whole index at the pace of background work. Sorting the result is paced, too,
// because it takes half a second for a million revisions.
func (s *Store) walkIndex(ctx context.Context, walk func(rest func(keys int) error) (*index.Kept, error)) (*index.Kept, error) {
	job := s.cfg.Pace.Start(indexSizes)
	defer job.Close()
	paced := pace.With(ctx, job)
	kept, err := walk(func(keys int) error {
		runtime.Gosched() // let goroutines that wait for the lock take it before the next hold
		return pace.Spent(paced, keys)
	})
	if err != nil {
		return nil, err
	}
	return kept, job.Do(func() error { kept.Sort(); return nil })
}

// deletePieces deletes all changes up to rev that are not kept, piece by piece. The governor or the configuration
// sets the pause between two pieces.
func (s *Store) deletePieces(
	ctx context.Context, rev int64, kept *index.Kept, hash *historyHasher, info *CompactionInfo,
) (err error) {
	started := time.Now()
	defer func() {
		if err != nil {
			s.cfg.OnCompactionPiece(CompactionProgress{Revision: rev})
		}
	}()
	piece := compactionPiece{historyReader: newHistoryReader(0, rev), store: s, hash: hash, kept: kept}
	job := s.cfg.Pace.Start(pieceSizes)
	defer job.Close()
	for {
		piece.limit = job.Size()
		if s.cfg.CompactionBatchLimit > 0 {
			piece.limit = s.cfg.CompactionBatchLimit
		}
		if piece.hashAt, err = s.walks.awaitRoom(ctx, rev, piece.next); err != nil {
			return err
		}
		if err = s.backend.AwaitCopies(ctx); err != nil {
			return err
		}
		from := time.Now()
		deleted, worked, err := piece.step(ctx, rev, job)
		if err != nil {
			return err
		}
		took := time.Since(from)
		info.Deleted += deleted
		info.Scanned = piece.scanned
		info.LongestPiece = max(info.LongestPiece, took)
		done, total := piece.progress(rev)
		s.cfg.OnCompactionPiece(CompactionProgress{
			Revision: rev, Done: done, Total: total, Deleted: info.Deleted, Took: time.Since(started),
			PieceDeleted: deleted, PieceTook: took,
		})
		if piece.done {
			return nil
		}
		if s.cfg.CompactionSleep > 0 && deleted > 0 {
			err = routine.Sleep(ctx, s.cfg.CompactionSleep)
		} else {
			// The length of the pause depends on the time worked, not on the time spent waiting.
			err = job.RestAfter(ctx, worked)
		}
		if err != nil {
			return err
		}
	}
}

// awaitScheduled waits until the database durably records that a compaction at rev is scheduled. All changes up to rev
// are then durable, too. One flush may not be enough, because the batch with this record may still be open.
func (s *Store) awaitScheduled(ctx context.Context, rev int64) error {
	for {
		if err := s.backend.Flush(ctx); err != nil {
			return err
		}
		view := s.backend.View()
		scheduled, _, err := compactRevisions(view.ScanBucket)
		view.Close()
		if err != nil || scheduled >= rev {
			return err
		}
		if err := routine.Sleep(ctx, scheduleRetry); err != nil {
			return err
		}
	}
}

// compactionPiece scans the file in pieces. It takes a new view for each piece, so that no view pins pages for long.
type compactionPiece struct {
	*historyReader
	store   *Store
	kept    *index.Kept
	cursor  index.Cursor // position in kept.Revisions
	hash    *historyHasher
	bump    []byte // key of the newest entry of a bump that the scan has passed; nil for none
	hashAt  []byte // key at which to stop, because a hash has not read the changes from there on; nil for no limit
	limit   int
	scanned int
	first   int64 // main revision of the first change in the file
	// ops and keys are reused for the next piece. That is safe, because a piece is durable before the next one starts.
	ops  []backend.Op
	keys []byte
}

// progress returns the progress of the scan in main revisions.
func (p *compactionPiece) progress(rev int64) (done, total int64) {
	total = max(rev-p.first+1, 1)
	if p.done {
		return total, total
	}
	return max(p.nextRev-p.first, 0), total
}

// step deletes the changes of the next piece that are not kept. It returns their number, and the processor time used.
// With the last piece, it records that the compaction at rev is finished.
func (p *compactionPiece) step(ctx context.Context, rev int64, job *pace.Job) (deleted int, worked time.Duration, err error) {
	view := p.store.backend.View()
	worked, err = job.Worked(func() error { return p.scan(view) })
	view.Close()
	if err != nil {
		return 0, 0, err
	}
	ops := p.ops
	deleted = len(ops)
	if p.done {
		ops = append(ops, backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaFinishedCompaction), Value: revision.Start(rev)})
	}
	if len(ops) == 0 {
		return 0, worked, ctx.Err()
	}
	committing, err := p.store.backend.Background(ctx, ops)
	return deleted, worked + committing, err
}

// scan reads the next piece, and collects the deletions for it in p.ops.
func (p *compactionPiece) scan(view *backend.View) error {
	n, size := 0, 0
	p.ops, p.keys = p.ops[:0], slices.Grow(p.keys[:0], p.limit*revision.TombstoneLen)
	return p.piece(view, (*backend.View).ScanValues, func(r record) error {
		size += len(r.v)
		if n == p.limit || size > pieceBytes && n > 0 || p.hashAt != nil && bytes.Compare(r.k, p.hashAt) >= 0 {
			return errStop
		}
		n++
		if p.scanned++; p.scanned == 1 {
			p.first = r.rev.Main
		}
		p.hash.add(r)
		doomed := r.k
		if r.isBump() { // it replaces the entry of the previous bump
			doomed, p.bump = p.bump, bytes.Clone(r.k)
		}
		if doomed == nil || p.kept.Revisions.Contains(r.rev, &p.cursor) {
			return nil
		}
		from := len(p.keys)
		p.keys = append(p.keys, doomed...)
		p.ops = append(p.ops, backend.Op{Bucket: schema.Key, Key: p.keys[from:len(p.keys):len(p.keys)], Delete: true})
		return nil
	})
}
