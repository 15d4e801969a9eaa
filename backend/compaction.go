package backend

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Package mvcc decides which revisions a compaction deletes. This file commits the deletions, in chunks.

const (
	// A chunk may rewrite leastChunkBytes of pages, or a 400th of the file if that is more.
	leastChunkBytes, chunksInFile = 2 << 20, 400
)

// errChunkFailed ends a chunk whose commit has failed, if a later commit may succeed.
var errChunkFailed = errors.New("backend: the commit of a chunk has failed")

// chunk is a background write of which the committer chooses a part.
type chunk struct {
	ops      []Op
	failures int  // of the previous attempts
	splits   bool // set by the committer; see Backend.repack
}

// BackgroundPiece is like Background, but commits only a chunk of ops, and returns its length. ops must begin
// with its deletions of revisions, in ascending order. After an error, the committer may still read ops, so the
// caller must not reuse the slice.
//
// Deletions need new pages before they free any. A chunk therefore ends before it would grow the file much, or exceed
// the quota or the free disk space. It always has the deletions of one leaf, or a full database would stay full.
// If its commit fails, the changes of clients are committed without it, and a smaller chunk is tried later.
func (b *Backend) BackgroundPiece(ctx context.Context, ops []Op) (done int, err error) {
	for failures, pause := 0, minBackoff; ; failures, pause = failures+1, min(2*pause, maxBackoff) {
		w, size := &backgroundWrite{chunk: &chunk{ops: ops, failures: failures}}, b.sizes.last().file
		worked, err := b.pipeline.writeBackground(ctx, w)
		grown := err == nil && b.sizes.last().file > size
		if grown && w.chunk.splits {
			b.repack(ctx)
		}
		if grown && b.pipeline.pendingBytes.Load() == 0 {
			// After one more commit, the next chunk can use the pages that this one has freed.
			_, err = b.Background(ctx, nil)
		}
		if err == nil {
			return len(w.ops), nil
		}
		if err == errChunkFailed {
			err = routine.Sleep(ctx, max(pause, min(failedCommitRest*worked, maxCommitRest)))
		}
		if err != nil {
			return 0, err
		}
	}
}

// cutChunks chooses the operations of the chunks in a job. tx must still be unchanged.
func (b *Backend) cutChunks(tx *bolt.Tx, j *job) error {
	for _, w := range j.background {
		if w.chunk == nil {
			continue
		}
		var keys [][]byte
		for _, o := range w.chunk.ops {
			if !deletesRevision(o) {
				break
			}
			keys = append(keys, o.Key)
		}
		revisions := tx.Bucket(schema.Key.Bytes())
		n, splits, err := boltfile.Deletable(revisions, b.current.file, keys, b.chunkBytes()>>w.chunk.failures)
		if err != nil {
			return err
		}
		w.chunk.splits = splits
		if w.ops = w.chunk.ops; n < len(keys) {
			w.ops = w.ops[:n]
		}
	}
	return nil
}

// chunkBytes returns the size of the pages that the next chunk may rewrite.
func (b *Backend) chunkBytes() int64 {
	last := b.sizes.last()
	most := max(leastChunkBytes, last.file/chunksInFile)
	if quota := b.cfg.Quota(); last.file < quota { // beyond the quota, small chunks would only delay the recovery
		most = min(most, reserve.Chunk(quota-last.file+last.reusable()))
	}
	if free, err := b.cfg.FreeBytes(filepath.Dir(b.cfg.Path)); err == nil {
		onDisk := reserve.Chunk(free)
		if onDisk < most && vfs.OverwritingOf(b.cfg.Path) == vfs.InPlace {
			onDisk += reserve.Chunk(b.ReusableOnDisk())
		}
		most = min(most, onDisk)
	}
	return most
}

func deletesRevision(o Op) bool { return o.Bucket == schema.Key && o.Delete }

// deleteRevisions performs the deletions of revisions in ops. Compactions delete many neighboring
// revisions, and moving the cursor to a neighbor is cheaper than a search. The cursor moves
// backwards, because after a deletion a bbolt cursor can only find the previous key.
func deleteRevisions(revisions *bolt.Cursor, ops []Op) error {
	var at []byte // key at the cursor, nil if there is none
	for _, o := range slices.Backward(ops) {
		if !deletesRevision(o) {
			continue
		}
		if !bytes.Equal(at, o.Key) {
			at, _ = revisions.Seek(o.Key)
		}
		if bytes.Equal(at, o.Key) {
			if err := revisions.Delete(); err != nil {
				return err
			}
			at, _ = revisions.Prev()
		}
	}
	return nil
}

// AwaitCopies blocks while a defragmentation or a snapshot is copying the file and too many changed
// keys are waiting to be copied again. Compactions call it before they delete more keys. If ctx
// ends, AwaitCopies returns context.Cause(ctx).
func (b *Backend) AwaitCopies(ctx context.Context) error {
	for b.journals.full() {
		if err := routine.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// The defragmentations of releases up to 0.6.0 wrote leaves that bbolt splits as soon as they lose a key. The parts may
// need almost twice the pages, so the first compaction of such a file makes it larger. bbolt has no way to delete
// without splitting, and the changes cannot stay, because etcd would count their versions.
//
// A copy has no such leaves. So once the splits have made the file larger than its copy, and the quota is near, the
// compaction makes this copy before it continues. That happens at most once to a file, and needs no task, because tasks
// may be waiting for the compaction.

// repackShare is the part of the quota from which a file is copied.
const repackShare = 0.75

// repack is called after a chunk has split leaves, and has made the file grow.
func (b *Backend) repack(ctx context.Context) {
	sizes := b.Sizes()
	if quota := b.cfg.Quota(); quota <= 0 || float64(sizes.File) < repackShare*float64(quota) {
		return
	}
	if size, err := b.copyBytes(ctx); err != nil || size > sizes.File {
		return
	}
	result, err := b.Defrag(ctx, DefragOptions{})
	if err != nil {
		b.cfg.Logger.Warn("could not repack a file that an earlier release has defragmented; "+
			"the compaction continues, and makes it larger", zap.Error(err))
		return
	}
	b.cfg.Logger.Info("repacked a file that an earlier release has defragmented, so that compactions do not enlarge it",
		zap.Int64("size-before-bytes", result.SizeBefore), zap.Int64("size-after-bytes", result.SizeAfter))
}
