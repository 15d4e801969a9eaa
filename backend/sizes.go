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
	// committed is replaced as a whole, so that no reader combines the sizes of two commits, or of two files.
	committed atomic.Pointer[committedSizes]
	state     atomic.Int64 // see StateBytes

	holes      atomic.Int64
	makesHoles bool // set by Open
}

// committedSizes are the sizes of the file after one commit.
type committedSizes struct {
	file, inUse, free, freed int64
	held                     int64 // not in use, but still needed by a view
	mapped                   int64 // see MapBytes
	// gaps is the part of free that was left when the file last grew. Large values need consecutive pages, so these
	// pages were of no use.
	gaps int64
}

// last returns the sizes as of the last commit. They are zero until a file is open.
func (s *sizeGauges) last() committedSizes {
	if sizes := s.committed.Load(); sizes != nil {
		return *sizes
	}
	return committedSizes{}
}

// reusable returns the size of the free pages that new data can probably use.
func (s committedSizes) reusable() int64 { return s.free - s.gaps }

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
	before := s.last()
	next := &committedSizes{
		file:   shared.tx.Size(),
		inUse:  (boltfile.MetaPages + a.reachable + freed) * a.pageSize,
		free:   a.free * a.pageSize,
		freed:  freed * a.pageSize,
		held:   (a.total - boltfile.MetaPages - a.reachable - a.free) * a.pageSize,
		mapped: int64(shared.handle.db.MaxSize),
		gaps:   a.free * a.pageSize,
	}
	if freed == 0 || next.file <= before.file { // freed is 0 for a new file
		next.gaps = min(next.gaps, before.gaps)
	}
	s.committed.Store(next)
}

// Sizes returns the sizes as of the last commit. It only reads atomic variables.
func (b *Backend) Sizes() Sizes {
	last := b.sizes.last()
	return Sizes{
		File: last.file, InUse: last.inUse, Freed: last.freed,
		Pending: b.pipeline.pendingBytes.Load(), OpenReadTxs: b.views.Load(),
		Holes: b.sizes.holes.Load(), MakesHoles: b.sizes.makesHoles,
	}
}

// QuotaBytes returns the size that the file will have when all pending changes are written. This
// is the size that the quota limits.
func (b *Backend) QuotaBytes() int64 {
	last := b.sizes.last()
	return last.file + max(0, b.pipeline.pendingBytes.Load()-last.free)
}

// MapBytes returns the size of the memory map, beyond which the current file cannot grow.
func (b *Backend) MapBytes() int64 { return b.sizes.last().mapped }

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
