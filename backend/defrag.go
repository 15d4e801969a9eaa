package backend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
)

// DefragOptions configures Defrag.
type DefragOptions struct {
	// Progress, if set, is called after every chunk. Its arguments are the phase ("copy", "catch
	// up", "verify structure", "verify" or "swap"), the number of bytes completed in that phase,
	// and the estimated total. It must return quickly.
	Progress pace.ProgressFunc
	// MayGrowTo, if positive, is the size up to which the file may grow. A copy can be larger than the original,
	// whose pages may be fuller. If it also exceeds this size, it is discarded, and the old file stays.
	MayGrowTo int64
}

// DefragResult describes a completed defragmentation.
type DefragResult struct {
	SizeBefore, SizeAfter int64 // as in Sizes.File
	BytesCopied           int64
	// DiscardedBytes is the size of the copy if the old file has stayed because of DefragOptions.MayGrowTo, or else 0.
	DiscardedBytes int64
	// LongestPause is the time for which the committer was blocked at the end. Requests were delayed
	// by at most that time, and only if both batches filled up meanwhile.
	LongestPause time.Duration
	Duration     time.Duration
}

// Defrag copies the database into a new file without free pages, verifies that both files have the
// same content, and switches to the new file (swap.go). Requests continue to be served. After a crash, the
// database is either the old file or the new one, and both are complete.
//
// If Defrag returns an error, the old file stays in use. There is one exception: if the directory
// cannot be synced after the switch, the new file is in use, and commits have failed permanently.
//
// The error is ErrBusy if another defragmentation is running, ErrNoDiskSpace if the copy would not
// fit on the disk even with the space of the free pages (holes.go), and ErrCopyDiffers if the two files do not
// have the same content.
func (b *Backend) Defrag(ctx context.Context, opts DefragOptions) (DefragResult, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return DefragResult{}, err
	}
	defer done()
	ctx, release, err := b.defrag.begin(ctx)
	if err != nil {
		return DefragResult{}, err
	}
	defer release()
	d := &defrag{b: b, mayGrowTo: opts.MayGrowTo, started: time.Now()}
	if err := d.run(ctx, opts); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return DefragResult{}, fmt.Errorf("defragment %s: %w", b.cfg.Path, b.blame(ctx, err))
	}
	return d.result, nil
}

// defrag is one defragmentation. It runs on the caller's goroutine, except for finish, which runs
// on the committer goroutine.
type defrag struct {
	*copier
	b         *Backend
	mayGrowTo int64
	started   time.Time
	result    DefragResult
}

// run goes through the phases. Commits continue during all but the last one.
func (d *defrag) run(ctx context.Context, opts DefragOptions) (err error) {
	d.result.SizeBefore = d.b.Sizes().File
	d.copier, err = newCopierWithRoom(ctx, d.b, opts.Progress)
	if err != nil {
		return err
	}
	defer d.discard()
	defer d.stop()

	// 1. Copy all pairs, and then those that have changed meanwhile, until few changes are left.
	d.b.cfg.step("copy", d.path)
	if err := d.copyAndCatchUp("copy", "catch up"); err != nil {
		return err
	}

	// 2. Verify that the copy is sound, and equal to the original.
	d.b.cfg.step("verify", d.path)
	if err := d.verify(); err != nil {
		return err
	}

	// 3. Catch up once more, and sync, so that the last phase has little to write.
	d.b.cfg.step("sync", d.path)
	d.journal.ending.Store(true) // keeps compactions from adding many changes; see lastTouched
	if err := d.copyAndCatchUp("swap", "swap"); err != nil {
		return err
	}
	if !d.b.cfg.NoSync {
		if err := d.newDB.Sync(); err != nil {
			return err
		}
	}

	// 4. Between two commits, copy the last changes, and swap the files.
	d.report("swap", d.copied(), d.copied())
	return d.b.pipeline.exclusively(d.ctx, d.finish)
}

// finish completes the copy and replaces the old file with it. It runs between two commits, so the
// old file does not change any more.
//
// Until the rename, the old file is the valid one, and a start removes the copy. After it, the new one is. Both have
// the same applied index, from which a start replays the Raft log. The committer continues only when the directory has
// been synced, so that no commit goes to a file whose name a crash could take back.
//
// No step takes longer for a larger file. Little is left to copy, everything else is already on the
// disk, and the verification has already read all pages through the memory map.
//
// If commits have failed permanently, finish returns that error, and the old file stays as the last
// commit left it.
func (d *defrag) finish() error {
	started := time.Now()
	if err := d.b.pipeline.ended(); err != nil {
		return err
	}
	if err := d.copyLastChanges(); err != nil {
		return err
	}
	size, err := d.syncCopy()
	if err != nil {
		return err
	}
	if d.mayGrowTo > 0 && size > max(d.mayGrowTo, d.b.Sizes().File) {
		d.result.DiscardedBytes = size
		d.ended(started)
		return nil
	}
	if err := d.truncate(size); err != nil {
		return err
	}
	d.b.cfg.step("swap", d.path)
	target := d.newDB
	d.newDB = nil // swap takes ownership, even if it returns an error
	err = d.b.swap(target, d.path, sameState)
	if err == nil || errors.Is(err, ErrDirectorySync) {
		d.path = "" // the file was renamed, so discard must not remove it
	}
	if err != nil {
		return err
	}
	d.b.cfg.step("swapped", d.b.cfg.Path)
	d.ended(started)
	return nil
}

// copyLastChanges makes the copy equal to the old file.
func (d *defrag) copyLastChanges() error {
	source, err := d.begin(true) // as good as beginExact, because no commit is running
	if err != nil {
		return err
	}
	defer source.unref()
	return d.catchUpWith(source)
}

// syncCopy makes the copy and its future commits durable, and returns its size.
func (d *defrag) syncCopy() (size int64, err error) {
	d.newDB.NoSync = d.b.cfg.NoSync
	d.newDB.NoGrowSync = false
	// An empty transaction syncs all pages written so far, and then its own meta page.
	if err := d.newDB.Update(func(*bolt.Tx) error { return nil }); err != nil {
		return 0, err
	}
	err = d.newDB.View(func(tx *bolt.Tx) error {
		size = tx.Size()
		return nil
	})
	return size, err
}

// ended completes the result. paused is the time at which finish began.
func (d *defrag) ended(paused time.Time) {
	d.result.SizeAfter = d.b.Sizes().File
	d.result.BytesCopied = d.copied()
	d.result.LongestPause = time.Since(paused)
	d.result.Duration = time.Since(d.started)
	// The level is debug because the caller logs the result too.
	d.b.cfg.Logger.Debug("finished defragmenting", zap.String("path", d.b.cfg.Path),
		zap.Int64("size-before-bytes", d.result.SizeBefore), zap.Int64("size-after-bytes", d.result.SizeAfter),
		zap.Duration("took", d.result.Duration), zap.Duration("longest-pause", d.result.LongestPause))
}

// truncate removes the reserve by which bbolt has extended the file beyond its last page, which ends at size.
func (d *defrag) truncate(size int64) error {
	info, err := os.Stat(d.path)
	if err != nil || info.Size() <= size {
		return err
	}
	return dbfile.CutMapped(d.path, size)
}
