package backend

import (
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Config configures a Backend. A zero value selects the default, which is given in parentheses.
type Config struct {
	Path   string
	Logger *zap.Logger // default: no logging
	// A batch is committed BatchInterval (100ms) after its first entry, or as soon as it has
	// BatchLimit (10000) operations or BatchBytes (32 MiB). While no other commit runs, fewer bytes may be enough.
	BatchInterval time.Duration
	BatchLimit    int
	BatchBytes    int
	// InitialMmapBytes (10 GiB) is the minimum size of the memory map. The map only reserves
	// address space. It is usually much larger; see mapSizes in package dbfile.
	InitialMmapBytes int64
	// FreelistArray selects bbolt's array free list instead of its map free list.
	FreelistArray bool
	// NoSync disables fsync. The file may then be lost if the machine crashes.
	NoSync bool
	// Walked is the result of File.Walk for the file at Path. With it, Open need not check all
	// pages again. If it is nil, Open checks them.
	Walked *Walk
	// NoChecksums makes the backend trust its data, as etcd does. Copies are not checked for damage, and seals have no
	// checksums.
	NoChecksums bool
	// Mlock locks the file in memory.
	Mlock bool
	// OnCommit is called on the committer goroutine after every commit, when readers already see
	// the new state. It must return quickly.
	OnCommit func(CommitInfo)
	// OnReplace is called on the committer goroutine after another file has become the current one; see Origin.
	OnReplace func()

	// Pace limits the speed of defragmentations, snapshots and hashes. If it is nil, they run at full speed.
	Pace *pace.Governor
	// Quota returns the size that the file should not reach, or 0 (the default) for none. It must not block. The
	// backend refuses no write. But the less room is left, the more time Pace gives to tasks that free pages; see also
	// AwaitRoom.
	Quota func() int64
	// InPlace, if set, is called before the file next is renamed to Path. An error prevents this.
	InPlace func(next string) error
	// BeforeCommit, if set, is called on the committer goroutine before every commit. It may block.
	// If it returns an error, the commit fails as if the disk had returned that error.
	// growth is the least by which the commit enlarges the file.
	BeforeCommit func(growth int64) error
	// FreeBytes returns the free space on the disk that holds dir (vfs.FreeBytes).
	FreeBytes func(dir string) (int64, error)

	// largeBytes (LargeBytes) is the size from which a seal allows a quick start. Tests lower it.
	largeBytes int64

	// step is a hook for tests. It is called before each step of a defragmentation or a snapshot,
	// with the path of the file that is being written.
	step func(name, path string)
	// rename, fstat, syncDir and commit call the file system and bbolt. Tests replace them.
	rename  func(from, to string) error
	fstat   func(*os.File) (os.FileInfo, error)
	syncDir func(dir string) error
	commit  func(*bolt.Tx) error
}

// CommitInfo describes one transaction. Duration is the total time. Write, Rebalance and Spill are
// parts of it, as measured by bbolt.
type CommitInfo struct {
	Applied  uint64 // applied index of the log
	Duration time.Duration
	// Write is the time for writing and syncing pages, Rebalance for merging pages after deletions,
	// and Spill for splitting them.
	Write, Rebalance, Spill time.Duration
	Ops, Bytes              int
	Sizes                   Sizes
}

const defaultInterval = 100 * time.Millisecond

func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.BatchInterval <= 0 {
		c.BatchInterval = defaultInterval
	}
	if c.BatchLimit <= 0 {
		c.BatchLimit = 10000
	}
	if c.BatchBytes <= 0 {
		c.BatchBytes = 32 << 20
	}
	if c.InitialMmapBytes <= 0 {
		c.InitialMmapBytes = 10 << 30
	}
	if c.largeBytes == 0 {
		c.largeBytes = LargeBytes
	}
	if c.step == nil {
		c.step = func(string, string) {}
	}
	disk := vfs.OS{}
	if c.FreeBytes == nil {
		c.FreeBytes = vfs.FreeBytes
	}
	if c.Quota == nil {
		c.Quota = func() int64 { return 0 }
	}
	if c.rename == nil {
		c.rename = disk.Rename
	}
	if c.fstat == nil {
		c.fstat = (*os.File).Stat
	}
	if c.syncDir == nil {
		c.syncDir = disk.SyncDir
	}
	if c.commit == nil {
		c.commit = (*bolt.Tx).Commit
	}
}

// fileOptions returns the options for opening the database, or a file that may take its place.
func (c *Config) fileOptions() dbfile.Options {
	return dbfile.Options{
		InitialMmapBytes: c.InitialMmapBytes, FreelistArray: c.FreelistArray, NoSync: c.NoSync, Mlock: c.Mlock,
		FreeBytes:   c.FreeBytes,
		NeededBytes: min(c.Quota(), MostBytes) / 2 * 3, // a file can exceed its quota for a while
	}
}
