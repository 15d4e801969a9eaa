package backend

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/backend/vfs"
)

// To open a file, the backend reads all of it, because it has to check the pages and find the free ones. A seal saves
// this time after a clean stop:
//
//	Close          stores the free list in the file, and writes the seal to a small file next to it
//	OpenSealed     checks only the small buckets, if the file still matches its seal
//	Open           removes the seal, and uses the stored free list
//	CompleteCheck  checks the bucket Key while the member serves requests
//
// The seal names the last transaction and has a hash of the free list. So it no longer matches once etcd or an earlier
// release has committed anything to the file. A request may reach a damaged page before CompleteCheck does, and make
// bbolt panic. But the seal is gone by then, so the next start checks all pages first.

// LargeBytes is the size from which a file gets a seal. A basic cloud volume reads a smaller file within a second.
const LargeBytes = boltfile.LargeBytes

// checkSizes limits the number of pages in one piece of CompleteCheck.
var checkSizes = pace.Sizes{First: 256, Most: boltfile.WalkPages}

func sealPath(path string) string { return path + ".seal" }

// RemoveSeal makes sure that the next start checks all pages of the file at path before it uses any.
func RemoveSeal(path string) error {
	if err := os.Remove(sealPath(path)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// OpenSealed is like OpenFile. But if the file has not changed since a Backend has closed it, the pages of the bucket
// Key are checked only when they are first scanned. A Backend that gets the result of File.Walk checks them in
// CompleteCheck.
func OpenSealed(ctx context.Context, path string) (*File, error) {
	seal, _ := os.ReadFile(sealPath(path)) // without a seal, all pages are checked
	return openChecked(ctx, path, string(seal))
}

// CompleteCheck checks the pages that OpenSealed has left out, at the pace of background work. It returns at once if
// there are none. If a page is damaged, the error matches ErrCorrupt, and the caller must close the backend.
func (b *Backend) CompleteCheck(ctx context.Context) error {
	if b.unchecked == nil {
		return nil
	}
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return err
	}
	defer done()
	started := time.Now()
	job := b.cfg.Pace.Start(checkSizes)
	defer job.Close()
	var check boltfile.LiveCheck
	defer check.Close()
	for {
		whole, err := b.checkPiece(&check, job.Size())
		if errors.Is(err, ErrCorrupt) {
			b.damaged.Store(true)
		}
		if err != nil {
			return fmt.Errorf("check %s: %w", b.cfg.Path, err)
		}
		if whole {
			b.cfg.Logger.Info("checked the pages of the database", zap.Duration("took", time.Since(started)))
			return nil
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

func (b *Backend) checkPiece(check *boltfile.LiveCheck, pages int) (whole bool, err error) {
	shared, err := b.pin()
	if err != nil {
		return false, err
	}
	defer shared.unref()
	if shared.handle != b.unchecked {
		return true, nil // every file that replaces the first one was checked before
	}
	return check.Piece(shared.buckets[schema.Key], shared.file, pages)
}

// seal seals a large file whose last commit has succeeded. Close calls it after the committer has ended.
func (b *Backend) seal() {
	size := b.sizes.file.Load()
	// Without syncs, a power failure could leave the seal, but not the pages.
	if size < b.cfg.largeBytes || b.cfg.NoSync || b.Err() != nil || b.damaged.Load() {
		return
	}
	if err := b.writeSeal(size); err != nil {
		b.cfg.Logger.Warn("could not seal the database, so the next start will read all of it", zap.Error(err))
	}
}

func (b *Backend) writeSeal(size int64) error {
	// The list takes 8 bytes for each free page. After a failed commit, bbolt would read the whole file.
	if err := b.checkRoom(size / int64(newPageBytes) * 8); err != nil {
		return err
	}
	db := b.current.db
	db.NoFreelistSync = false
	if err := db.Update(func(*bolt.Tx) error { return nil }); err != nil {
		return err
	}
	seal, err := boltfile.Seal(b.current.file)
	if err != nil {
		return err
	}
	temp := b.cfg.Path + tempInfix + "seal"
	return vfs.WriteFile(vfs.OS{}, temp, sealPath(b.cfg.Path), []byte(seal))
}
