package backups

import (
	"cmp"
	"context"
	"errors"
	"io"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Source implements backup.Source for a running member.
type Source struct {
	Backend *backend.Backend
	Store   *mvcc.Store
	Record  *times.Record
	// Known returns the samples of the revisions after the given one. It may be nil.
	Known  func(after int64) []backup.Sample
	Logger *zap.Logger
}

// Image implements backup.Source. Later writes do not change the image. If free pages take up more than manyHoles and more than a quarter
// of the file, the image omits them. It is then faster to upload, store, download and verify.
func (s *Source) Image(ctx context.Context) (backup.Image, error) {
	sizes := s.Backend.Sizes()
	take := s.Backend.Snapshot
	if holes := sizes.File - sizes.Live() - sizes.Pending; holes > manyHoles && holes > sizes.File/4 {
		take = func(ctx context.Context) (*backend.Snapshot, error) {
			return s.Backend.CompactSnapshot(ctx, nil)
		}
	}
	pinned, err := take(ctx)
	if errors.Is(err, backend.ErrNoDiskSpace) {
		s.Logger.Warn("not enough disk space to copy the database without its free pages; the backup includes them", zap.Error(err))
		pinned, err = s.Backend.Snapshot(ctx)
	}
	if err != nil {
		return nil, err
	}
	return &image{pinned, ctx}, nil
}

// manyHoles is the minimum total size of the free pages, in bytes, for which it is worthwhile to copy the database without them.
const manyHoles = 16 << 20

// image is a pinned image of the database. WriteTo reads it slowly enough not to delay requests, and stops when the context of the backup
// ends.
type image struct {
	*backend.Snapshot
	ctx context.Context
}

func (i *image) WriteTo(w io.Writer) (int64, error) { return i.Stream(i.ctx, w) }

// Entries implements backup.Source.
func (s *Source) Entries(ctx context.Context, after, to int64, fn func(k, v []byte) error) error {
	return s.Store.Entries(ctx, after, to, fn)
}

// Tables implements backup.Source. It reads all buckets as of the same commit.
func (s *Source) Tables(ctx context.Context, fn func(at backup.Position, scan backup.Scan) error) error {
	if err := s.Backend.AwaitCommits(ctx, s.Backend.Flush); err != nil {
		return err
	}
	view := s.Backend.View()
	defer view.Close()
	if err := view.Err(); err != nil {
		return err
	}
	scan := backup.Scan(view.ScanBucket)
	at, err := backup.PositionOf(scan)
	if err != nil {
		return err
	}
	at.Index, at.Term = view.Applied()
	if err := fn(at, scan); err != nil {
		return err
	}
	return view.CheckBuckets()
}

// HashKV implements backup.Source. The hash leaves out the entry of a bump, so that it is the same on all members.
func (s *Source) HashKV(ctx context.Context, rev int64) (snapshot.KVHash, error) {
	h, err := s.Store.ReadHashKV(ctx, rev)
	if err = cmp.Or(err, s.Backend.Damage()); err != nil { // a hash continues after damage
		return snapshot.KVHash{}, err
	}
	return snapshot.KVHash{Hash: cmp.Or(h.WithoutBump, h.Hash), HashRevision: h.HashRevision, CompactRevision: h.CompactRevision}, nil
}

// CompactRevision implements backup.Source.
func (s *Source) CompactRevision() int64 { return s.Store.CompactRevision() }

// Times implements backup.Source.
func (s *Source) Times(after int64) times.Table { return s.Record.Table(after) }

// Samples implements backup.Source.
func (s *Source) Samples(after int64) []backup.Sample {
	if s.Known == nil {
		return nil
	}
	return s.Known(after)
}
