package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// load returns the index, made from the checkpoint and the later changes in the database. It returns nil if there is no
// checkpoint, or if the checkpoint is not known to match the database.
func (c *checkpointer) load(view *backend.View, scheduled, finished int64) *loadedIndex {
	c.id, c.revision = [16]byte{}, 0
	c.used.Store(false)
	if c.cfg.Path == "" {
		return nil
	}
	if c.store.backend.Provenance() == backend.Foreign && view.DamagedUpTo() == 0 {
		// The other program may have rewritten changes. After a crash, nothing would show this any more. But if damage
		// is known, only the checkpoint can tell the damaged changes from the others.
		if err := c.cfg.Files.Remove(c.cfg.Path); !errors.Is(err, fs.ErrNotExist) {
			c.store.logger.Info("dropped the checkpoint of the key index, because another program has used the "+
				"database", zap.String("path", c.cfg.Path), zap.Error(err))
		}
		return nil
	}
	started := time.Now()
	state, got, err := c.read(view, scheduled, finished)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		c.store.logger.Info("could not use the checkpoint of the key index, so the index is built from the whole "+
			"database", zap.String("path", c.cfg.Path), zap.Error(err))
		return nil
	}
	c.id, c.revision = state.ID, state.Revision
	c.used.Store(true)
	c.store.logger.Info("read the key index from its checkpoint", zap.Int64("revision", state.Revision),
		zap.Int("changes-since", got.records), zap.Duration("took", time.Since(started)))
	return got
}

func (c *checkpointer) read(view *backend.View, scheduled, finished int64) (index.Checkpoint, *loadedIndex, error) {
	file, err := c.cfg.Files.Open(c.cfg.Path)
	if err != nil {
		return index.Checkpoint{}, nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return index.Checkpoint{}, nil, err
	}
	sums, offset, err := checksums.Read(io.NewSectionReader(file, 0, info.Size()))
	if err != nil && err != checksums.ErrNone {
		return index.Checkpoint{}, nil, fmt.Errorf("%w: %w", index.ErrCheckpoint, err)
	}
	checkpoint, err := index.OpenCheckpoint(io.NewSectionReader(file, offset, info.Size()-offset), info.Size()-offset)
	if err != nil {
		return index.Checkpoint{}, nil, err
	}
	if err := belongs(checkpoint.Checkpoint, view, max(scheduled, finished)); err != nil {
		return index.Checkpoint{}, nil, err
	}
	got, err := c.follow(checkpoint, sums, view, finished)
	return checkpoint.Checkpoint, got, err
}

// follow loads a checkpoint, and adds what has happened to the database since. sums is nil for a checkpoint of 0.7.0.
func (c *checkpointer) follow(
	checkpoint *index.CheckpointFile, sums *checksums.Table, view *backend.View, finished int64,
) (got *loadedIndex, err error) {
	s := c.store
	got = &loadedIndex{sums: sums}
	switch {
	case sums == nil || s.cfg.NoChecksums:
		got.sums = s.newSums(checkpoint.Revision, finished)
	case sums.View().Unknown == 0:
		got.confirmed = checkpoint.Revision
	}
	if got.index, err = checkpoint.Load(); err != nil {
		return nil, err
	}
	if finished > min(checkpoint.Compacted, got.sums.View().Purged) {
		if err := catchUp(got, view, finished); err != nil {
			return nil, err
		}
	}
	got.records, got.last, err = readRecords(view, got.sums, revision.Start(checkpoint.Revision+1), got.index.Follow)
	got.last = max(got.last, checkpoint.Revision)
	return got, err
}

// belongs returns an error unless the database has every change in the checkpoint, and still has all changes after it.
// compacted is the revision of the newest compaction of the database.
func belongs(state index.Checkpoint, view *backend.View, compacted int64) error {
	if compacted > state.Revision {
		return fmt.Errorf("the checkpoint is at revision %d, but the database is compacted at %d",
			state.Revision, compacted)
	}
	named := false
	start, end := schema.KeyRange(schema.UpkeepIndexCheckpoints)
	err := view.ScanBucket(schema.Upkeep, start, end, func(_, ids []byte) error {
		for ; len(ids) >= len(state.ID); ids = ids[len(state.ID):] {
			named = named || bytes.Equal(ids[:len(state.ID)], state.ID[:])
		}
		return nil
	})
	if err == nil && !named {
		err = errors.New("the checkpoint belongs to another database, or to another state of this one")
	}
	return err
}

// catchUp compacts the index at revision rev, because the database has been compacted at this revision since the
// checkpoint was written. Some versions of etcd keep the tombstones of revision rev, and others delete them. If the
// index and the database differ in this, catchUp returns an error.
func catchUp(got *loadedIndex, view *backend.View, rev int64) error {
	kept, err := got.index.Compact(rev, func(int) error { return nil })
	if err != nil {
		return err
	}
	kept.Sort()
	got.sums.Doom(rev, doomedIn(&kept.Revisions, false))
	got.sums.Purge()
	stayed := kept.Revisions.Of(rev)
	err = view.Scan(revision.Start(rev), revision.Start(rev+1), func(_, v []byte) error {
		if len(v) > 0 {
			stayed--
		}
		return nil
	})
	if err == nil && stayed != 0 {
		err = fmt.Errorf("the compaction at revision %d has left other changes in the database than in the index", rev)
	}
	return err
}

// loaded is called after the index was rebuilt. records is the number of changes that were read from the database.
// finished is the revision of the newest finished compaction.
func (c *checkpointer) loaded(records int, finished int64) {
	c.unread.Store(int64(records))
	c.compacted.Store(finished)
}
