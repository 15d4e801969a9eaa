package backend

import (
	"context"
	"errors"
	"sync"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Hash returns the same value as etcd's Maintenance.Hash: a CRC-32C over the name, keys and values
// of every bucket in order, including pending writes. It omits the applied index and term, the
// storage version and the bucket Upkeep. Members with the same data thus have equal hashes, even
// if some of them run etcd, or have applied more log entries that changed nothing else.
//
// The hash describes the state at one moment. While it is computed, bbolt cannot reuse the pages of
// that state, even if the current state no longer needs them. If too many pages are needed only by
// the hash, Hash releases them and starts again on a private copy, like that of CompactSnapshot. The
// copy takes disk space until Hash returns. If the disk is too full for it, Hash continues with the
// file and logs a warning.
func (b *Backend) Hash(ctx context.Context) (uint32, error) {
	if err := b.CompleteCheck(ctx); err != nil {
		return 0, err
	}
	sum, err := b.hash(ctx, b.untilHeld)
	return sum, b.blame(ctx, err)
}

// deriveContext derives a context that is canceled with errUseCopy when the hash should be computed
// from a copy instead. The caller must call stop.
type deriveContext func(context.Context) (_ context.Context, stop func())

func (b *Backend) hash(ctx context.Context, until deriveContext) (uint32, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return 0, err
	}
	defer done()
	sum, err := b.hashFile(ctx, until)
	for err == errUseCopy {
		sum, err = b.hashCopy(ctx)
		switch {
		case errors.Is(err, ErrReplaced):
			err = errUseCopy // the state was replaced during the copy, so start again with the new state
		case errors.Is(err, ErrNoDiskSpace):
			b.cfg.Logger.Warn("not enough disk space to hash a copy; until the hash is complete, the database may grow",
				zap.String("path", b.cfg.Path), zap.Error(err))
			return b.hashFile(ctx, func(ctx context.Context) (context.Context, func()) { return ctx, func() {} })
		}
	}
	return sum, err
}

// errUseCopy cancels a hash that pins too many pages. The hash then starts again on a copy.
var errUseCopy = errors.New("backend: the hash pins too many pages of the database")

// untilHeld derives a context for a hash. It is canceled with errUseCopy when the hash pins too many
// pages, which bbolt then cannot reuse; see awaitHeld.
func (b *Backend) untilHeld(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if b.awaitHeld(ctx, b.Sizes().File) == nil {
			cancel(errUseCopy)
		}
	})
	return ctx, func() { cancel(nil); waiting.Wait() }
}

func (b *Backend) hashFile(ctx context.Context, until deriveContext) (uint32, error) {
	shared, err := b.pinLatest(ctx)
	if err != nil {
		return 0, err
	}
	defer shared.unref()
	ctx, stop := until(ctx)
	defer stop()
	var sum uint32
	err = dbfile.Catch(func() (err error) {
		sum, err = dbfile.Hash(ctx, b.cfg.Pace, shared.tx, shared.file, schema.NotCompared)
		return err
	})
	return sum, err
}

func (b *Backend) hashCopy(ctx context.Context) (uint32, error) {
	s, err := b.CompactSnapshot(ctx, nil)
	if err != nil {
		return 0, err
	}
	b.cfg.step("hash copy", b.cfg.Path)
	copied := s.source.shared
	sum, err := dbfile.Hash(ctx, b.cfg.Pace, copied.tx, copied.file, schema.NotCompared)
	return sum, errors.Join(err, s.Close())
}
