package backend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/simdisk"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// A file that has once filled its disk leaves no room for its copy, however little data it has. So a defragmentation
// may first turn the free pages into holes, which read as zeros and take no space. The file keeps its size and format.
//
// Only pages that bbolt itself may overwrite in its next commit become holes. To readers, to both meta pages and to a
// start after a crash, making them is therefore the same as a commit that has ended before its meta page. A later
// commit that writes into a hole may find the disk full, and is then retried like one that extends the file.
//
// Holes are made as late as possible, because other programs can take their space; see Sizes.Holes.

const (
	// Commits wait while holes are made. So the file is divided into parts of holePartBytes. Each part reads all
	// branches again, which is why the number of parts has a limit.
	holePartBytes, leastHoleParts, mostHoleParts = 32 << 20, 4, 64
	// Commits wait for the readers of older states up to viewWait, which is enough for requests. Snapshots get
	// snapshotWait, during which commits continue. Within this time, one that nobody reads has ended.
	viewWait, snapshotWait = 100 * time.Millisecond, 3 * pinLimit
)

var errPagesInUse = errors.New("a snapshot still needs them; try again when it has ended")

// newCopierWithRoom is like newCopier, but makes holes if the copy fits on the disk only with them.
func newCopierWithRoom(ctx context.Context, b *Backend, report pace.ProgressFunc) (*copier, error) {
	c, err := newCopier(ctx, b, report)
	if !b.fitsWithHoles(err) {
		return c, err
	}
	if err := b.makeHoles(ctx); err != nil {
		return nil, fmt.Errorf("a copy needs the disk space of the free pages: %w", err)
	}
	return newCopier(ctx, b, report)
}

// fitsWithHoles reports whether err is that of a copy for which makeHoles would free enough space.
func (b *Backend) fitsWithHoles(err error) bool {
	lack, ok := errors.AsType[*SpaceError](err)
	sizes := b.Sizes()
	return ok && sizes.MakesHoles && lack.FreeBytes+sizes.FreeOnDisk() >= lack.NeededBytes
}

// makeHoles returns the space of the free pages to the disk.
func (b *Backend) makeHoles(ctx context.Context) error {
	// A damaged branch must not cost the pages below it, too. It may name too few of them, or a wrong one.
	if err := b.checkFreePages(ctx); err != nil {
		return err
	}
	check := b.trust().Scrub() // acquits nothing, because a start defragments before it has the checksums
	defer check.Close()
	if err := b.scrub(ctx, check, b.trust(), false); err != nil {
		return err
	}
	size := b.Sizes().File
	parts := min(max(size/holePartBytes, leastHoleParts), mostHoleParts)
	for part := range parts {
		began := time.Now()
		err := b.whenUnusedPagesAreFree(ctx, func(newest *sharedTx) error {
			defer b.sizes.measureHoles(newest)
			err := newest.eachUnused(size*part/parts, size*(part+1)/parts, func(offset, length int64) error {
				b.cfg.step("hole", b.cfg.Path)
				return vfs.MakeHole(newest.file, offset, length)
			})
			if err != nil {
				return err
			}
			return simdisk.Sync(newest.file, (*os.File).Sync) // a journaling file system frees the space only now
		})
		if err == nil {
			err = routine.Sleep(ctx, time.Since(began)) // lets the commits catch up
		}
		if err != nil {
			return err
		}
	}
	b.cfg.Logger.Info("returned the free pages to the disk, so that a copy of the database fits",
		zap.String("path", b.cfg.Path), zap.Int64("returned-bytes", b.Sizes().Holes))
	return nil
}

// checkFreePages returns an error unless the trees leave as many pages unused as bbolt has in its free list. Commits
// continue during the check.
func (b *Backend) checkFreePages(ctx context.Context) error {
	var shared *sharedTx
	var free, unused int64
	err := b.whenUnusedPagesAreFree(ctx, func(newest *sharedTx) (err error) {
		accounts := accountsOf(newest)
		free = accounts.free * accounts.pageSize
		shared, err = b.pin()
		return err
	})
	if err != nil {
		return err
	}
	defer shared.unref()
	err = shared.eachUnused(0, shared.tx.Size(), func(_, length int64) error {
		unused += length
		return context.Cause(ctx)
	})
	if err == nil && unused != free {
		return boltfile.Corruptf("the trees leave %d bytes unused, but the free list has %d", unused, free)
	}
	return err
}

// whenUnusedPagesAreFree calls fn between two commits, at a moment when bbolt may overwrite every page that the newest
// state does not use.
func (b *Backend) whenUnusedPagesAreFree(ctx context.Context, fn func(newest *sharedTx) error) error {
	for began := time.Now(); ; {
		err := b.pipeline.exclusively(ctx, func() error {
			if err := b.releasePages(); err != nil {
				return err
			}
			return fn(b.state.Load().shared)
		})
		if err != errPagesInUse || time.Since(began) >= snapshotWait {
			return err
		}
		if err := routine.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// releasePages makes bbolt move all pages of older states to its free list. It runs on the committer goroutine.
func (b *Backend) releasePages() error {
	if err := b.pipeline.ended(); err != nil {
		return err
	}
	b.lastFailure = failedCommit{} // an empty commit needs no space, and the failed one may be waiting for the holes
	b.pipeline.commit(&job{})      // both meta pages then describe the same trees
	if err := b.Err(); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < viewWait; time.Sleep(viewWait / 50) {
		tx, err := dbfile.Begin(b.current.db, true) // releases the pages that no reader needs
		if err != nil {
			return err
		}
		if err := tx.Rollback(); err != nil || b.current.db.Stats().PendingPageN == 0 {
			return err
		}
	}
	return errPagesInUse
}

// eachUnused visits the pages between two offsets that this state does not use; see boltfile.Eraser.EachFree.
func (s *sharedTx) eachUnused(from, to int64, visit func(offset, length int64) error) error {
	return dbfile.Catch(func() error {
		eraser, err := boltfile.NewEraser(s.tx, s.file, nil)
		if err != nil {
			return err
		}
		return eraser.EachFree(from, to, visit)
	})
}
