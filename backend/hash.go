package backend

import (
	"context"
	"errors"
	"hash/crc32"
	"sync"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// hashCheckEvery is the number of keys after which a long scan checks its context.
const hashCheckEvery = 4096

// hashSizes limits the size of one piece of a hash, in bytes of keys and values.
var hashSizes = pace.Sizes{First: 1 << 20, Most: 16 << 20}

// Hash returns the same value as etcd's Maintenance.Hash: a CRC-32C over the name, keys and values
// of every bucket in order, including pending writes. It omits the applied index and term, the
// storage version and the bucket Upkeep. Members with the same data thus have equal hashes, even
// if some of them run etcd, or have applied more log entries that changed nothing else.
//
// The hash describes the state at one moment. While it is computed, bbolt cannot reuse the pages of
// that state, even if the current state no longer needs them. If too many pages are needed only by
// the hash, Hash releases them and starts again on a private copy, like that of CompactSnapshot. The
// copy takes disk space until Hash returns. If the disk has no room for it, Hash continues with the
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
	err = catch(func() (err error) {
		sum, err = hashBuckets(ctx, b.cfg.Pace, shared.tx, shared.warmer(true), schema.NotCompared)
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
	sum, err := hashBuckets(ctx, b.cfg.Pace, copied.tx, copied.warmer(true), schema.NotCompared)
	return sum, errors.Join(err, s.Close())
}

// hashBuckets hashes a whole file. It works in pieces, and rests between them for as long as the
// governor demands. It omits the keys for which skip returns true. If skip returns true for the
// empty key, the whole bucket is omitted.
func hashBuckets(ctx context.Context, g *pace.Governor, tx *bolt.Tx, warm *warmer, skip func(bucket, key string) bool) (uint32, error) {
	h := fileHash{skip: skip, warm: warm, table: crc32.MakeTable(crc32.Castagnoli), buckets: tx.Cursor()}
	defer h.ahead.Close()
	h.name, _ = h.buckets.First()
	job := g.Start(hashSizes)
	defer job.Close()
	for {
		if h.piece(tx, job.Size()); h.name == nil {
			return h.sum, nil
		}
		if err := job.Rest(ctx); err != nil {
			return 0, err
		}
	}
}

// fileHash is the state of a hash that is being computed.
type fileHash struct {
	skip    func(bucket, key string) bool
	warm    *warmer
	ahead   Prefetcher
	table   *crc32.Table
	sum     uint32
	buckets *bolt.Cursor
	name    []byte       // name of the current bucket, nil at the end
	keys    *bolt.Cursor // cursor in the current bucket, nil before its first key
}

func (h *fileHash) aheadFor(bucket []byte) *Prefetcher {
	if string(bucket) != schema.Key.Name() {
		return nil
	}
	return &h.ahead
}

// piece hashes the next keys and values. budget is their approximate size in bytes.
func (h *fileHash) piece(tx *bolt.Tx, budget int) {
	for ; h.name != nil; h.name, _ = h.buckets.Next() {
		var k, v []byte
		if h.keys != nil {
			k, v = h.keys.Next()
		} else if bucket := tx.Bucket(h.name); bucket != nil && !h.skip(string(h.name), "") {
			h.sum = crc32.Update(h.sum, h.table, h.name)
			h.warm.prefetching(h.aheadFor(h.name), bucket)
			h.keys = bucket.Cursor()
			k, v = h.keys.First()
		}
		for ; k != nil; k, v = h.keys.Next() {
			h.warm.pass(k, v)
			if string(h.name) == schema.Key.Name() || !h.skip(string(h.name), string(k)) {
				h.sum = crc32.Update(h.sum, h.table, k)
				h.sum = crc32.Update(h.sum, h.table, v)
			}
			if budget -= len(k) + len(v) + keyOverhead; budget <= 0 {
				return
			}
		}
		h.keys = nil
	}
}
