package backend

import (
	"slices"
	"sync/atomic"

	"github.com/dustin/go-humanize"
	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Sizes contains the sizes of a database in bytes.
type Sizes struct {
	// File is the size of the database up to the highest page ever used, like etcd's dbSize. The
	// file on the disk may be longer, because it grows in steps.
	File int64
	// InUse is the size without free pages. Pages that only an open view still needs do not count
	// as in use. An idle member makes no further commit, so users are shown Live instead.
	InUse int64
	// Freed is the size of the pages that the last commit has freed. They are still included in
	// InUse, and become free with the next commit. A defragmentation does not copy them.
	Freed int64
	// Pending is the size of the accepted changes that are not yet in the file.
	Pending int64
	// OpenReadTxs is the number of open views and snapshots.
	OpenReadTxs int64
	// Holes is the size of the free pages that a defragmentation has returned to the disk before its copy was complete.
	// They are room below the quota, but not on the disk.
	Holes int64
	// MakesHoles reports whether the file system lets a defragmentation do this.
	MakesHoles bool
}

// Live returns the size of the data that a copy of the database has to contain. It excludes the
// free pages and those that the last commit has freed, for example at the end of a compaction.
func (s Sizes) Live() int64 { return s.InUse - s.Freed }

// FreeOnDisk returns the size of the free pages that have space on the disk.
func (s Sizes) FreeOnDisk() int64 { return max(0, s.File-s.Live()-s.Holes) }

// sizeGauges are written by the committer and may be read by any goroutine.
type sizeGauges struct {
	file, inUse, free, freed atomic.Int64
	held                     atomic.Int64 // not in use, but still needed by a view
	state                    atomic.Int64 // see StateBytes
	mapped                   atomic.Int64 // see MapBytes
	// gaps is the part of free that was left when the file last grew. Large values need consecutive pages, so these
	// pages were of no use.
	gaps atomic.Int64

	holes      atomic.Int64
	makesHoles bool // set by Open
}

// reusable returns the size of the free pages that new data can probably use.
func (s *sizeGauges) reusable() int64 { return s.free.Load() - s.gaps.Load() }

// measureHoles sets holes from the file of the newest state, because they outlast a restart.
func (s *sizeGauges) measureHoles(newest *sharedTx) {
	if info, err := newest.file.Stat(); err == nil && s.makesHoles {
		s.holes.Store(max(0, newest.tx.Size()-vfs.AllocatedBytes(info)))
	}
}

// pageAccounts counts the pages of a file by their use. The reachable pages belong to the trees of the
// current state. Other pages are free, unless an open view of an older state still needs them.
//
// Invariant: total = meta pages + reachable + free + pages that only such a view needs
type pageAccounts struct {
	pageSize  int64
	total     int64
	reachable int64
	free      int64
}

func accountsOf(shared *sharedTx) pageAccounts {
	stats := shared.handle.db.Stats()
	a := pageAccounts{pageSize: int64(shared.handle.db.Info().PageSize), free: int64(stats.FreePageN)}
	a.total = shared.tx.Size() / a.pageSize
	a.reachable = a.total - boltfile.MetaPages - a.free - int64(stats.PendingPageN)
	return a
}

// set publishes the sizes after a transaction that has freed the given number of pages. These pages
// count as in use until the next transaction, as in etcd, because the previous state must survive
// until the new one is durable.
func (s *sizeGauges) set(shared *sharedTx, a pageAccounts, freed int64) {
	gaps := a.free * a.pageSize
	if before := s.file.Swap(shared.tx.Size()); freed == 0 || shared.tx.Size() <= before { // freed is 0 for a new file
		gaps = min(gaps, s.gaps.Load())
	}
	s.gaps.Store(gaps)
	s.mapped.Store(int64(shared.handle.db.MaxSize))
	s.inUse.Store((boltfile.MetaPages + a.reachable + freed) * a.pageSize)
	s.free.Store(a.free * a.pageSize)
	s.freed.Store(freed * a.pageSize)
	s.held.Store((a.total - boltfile.MetaPages - a.reachable - a.free) * a.pageSize)
}

// Sizes returns the sizes as of the last commit. It only reads atomic variables.
func (b *Backend) Sizes() Sizes {
	return Sizes{
		File: b.sizes.file.Load(), InUse: b.sizes.inUse.Load(), Freed: b.sizes.freed.Load(),
		Pending: b.pipeline.pendingBytes.Load(), OpenReadTxs: b.views.Load(),
		Holes: b.sizes.holes.Load(), MakesHoles: b.sizes.makesHoles,
	}
}

// QuotaBytes returns the size that the file will have when all pending changes are written. This
// is the size that the quota limits.
func (b *Backend) QuotaBytes() int64 {
	return b.sizes.file.Load() + max(0, b.pipeline.pendingBytes.Load()-b.sizes.free.Load())
}

// MapBytes returns the size of the memory map, beyond which the current file cannot grow.
func (b *Backend) MapBytes() int64 { return b.sizes.mapped.Load() }

// Fields returns the size of the file and of the part that is in use, under the names that they have in etcd's log.
func (s Sizes) Fields() []zap.Field {
	return []zap.Field{
		zap.Int64("current-db-size-bytes", s.File), zap.String("current-db-size", humanize.Bytes(uint64(s.File))),
		zap.Int64("current-db-size-in-use-bytes", s.Live()),
		zap.String("current-db-size-in-use", humanize.Bytes(uint64(s.Live()))),
	}
}

// NamelessBytes returns the size of the backend's temporary files that have no name.
func (b *Backend) NamelessBytes() int64 { return b.reaper.nameless.bytes() }

// PairBytes returns the space that a key and a value of the given lengths take in a page.
func PairBytes(key, value int) int { return boltfile.PairBytes(key, value) }

// clientBuckets are the buckets besides Key in which clients store something. All members have the same pairs in them.
var clientBuckets = []schema.Bucket{schema.Lease, schema.AuthUsers, schema.AuthRoles}

// StateBytes returns the size of all leases, users and roles as of the last commit; see PairBytes.
func (b *Backend) StateBytes() int64 { return b.sizes.state.Load() }

// countState returns the result of StateBytes for a file that was just opened.
func countState(shared *sharedTx) (bytes int64, err error) {
	for _, bucket := range clientBuckets {
		err := shared.scan(bucket, nil, nil, func(k, v []byte) error {
			bytes += int64(PairBytes(len(k), len(v)))
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return bytes, nil
}

// stateGrowth returns by how much operations change the result of StateBytes. They must have different keys, and tx
// must not contain them yet.
func stateGrowth(tx *bolt.Tx, ops []Op) (bytes int64) {
	for _, o := range ops {
		if !slices.Contains(clientBuckets, o.Bucket) {
			continue
		}
		if old := tx.Bucket(o.Bucket.Bytes()).Get(o.Key); old != nil {
			bytes -= int64(PairBytes(len(o.Key), len(old)))
		}
		if !o.Delete {
			bytes += int64(PairBytes(len(o.Key), len(o.Value)))
		}
	}
	return bytes
}
