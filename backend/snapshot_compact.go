package backend

import (
	"context"
	"fmt"
	"os"

	"github.com/upkeep-kv/upkeep/backend/pace"
)

// CompactSnapshot copies the state to a separate file without free pages and returns a snapshot
// that is read from this file. Requests continue to be served.
//
// The error is ErrNoDiskSpace if the copy would not fit on the disk. The copy is verified like that
// of a defragmentation, and the error is ErrCopyDiffers if it is not equal to the original.
// progress may be nil.
func (b *Backend) CompactSnapshot(ctx context.Context, progress pace.ProgressFunc) (*Snapshot, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	c, err := newCopier(ctx, b, progress)
	if err != nil {
		return nil, b.blame(ctx, err)
	}
	s, err := c.snapshot()
	c.stop()
	if err != nil {
		c.discard()
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, fmt.Errorf("snapshot of %s: %w", b.cfg.Path, b.blame(ctx, err))
	}
	return s, nil
}

// snapshot makes the copy and returns a snapshot that is read from it.
func (c *copier) snapshot() (*Snapshot, error) {
	c.b.cfg.step("snapshot copy", c.path)
	if err := c.b.AwaitCommits(c.ctx, c.b.Flush); err != nil {
		return nil, err
	}
	if err := c.copyAndCatchUp("copy", "catch up"); err != nil {
		return nil, err
	}
	// A snapshot ends with a checksum, which is computed from the copy. Without verification, the
	// checksum would confirm even a damaged copy.
	c.b.cfg.step("snapshot verify", c.path)
	if err := c.verify(); err != nil {
		return nil, err
	}
	source, err := c.beginExact()
	if err != nil {
		return nil, err
	}
	check := source.handle.trust.ScrubForSnapshot()
	err = c.catchUpWith(source)
	source.unref()
	if err != nil {
		return nil, err
	}
	c.b.cfg.step("snapshot done", c.path)
	// The copy needs no name. If the system cannot remove a mapped file, discard removes it later.
	if os.Remove(c.path) == nil {
		c.path = ""
		c.b.reaper.nameless.add(c.file)
	}
	shared, err := sharedTxOf(c.newDB.DB, c.file)
	if err != nil {
		return nil, err
	}
	s, err := newSnapshot(c.b, shared, check)
	if err != nil {
		_ = shared.tx.Rollback() // an error does not matter, because the caller discards the copy
		return nil, err
	}
	shared.sums = source.sums
	s.source.release = func() {
		_ = shared.tx.Rollback() // an error loses nothing, because the file is only temporary
		c.discard()
	}
	close(s.joined)
	return s, nil
}
