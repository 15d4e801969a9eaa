package boot

import "github.com/upkeep-kv/upkeep/internal/vfs"

// Disk lets tests replace operations of the disk. The zero value replaces none. The data directory must always be on a real disk,
// because bbolt maps its file into memory.
type Disk struct {
	// FS is the file system for the log and raft's snapshot files. It must store its files in vfs.OS, which is the default.
	FS vfs.FS
	// BeforeCommit is called before every commit of the database; see backend.Config.
	BeforeCommit func(growth int64) error
	// FreeBytes returns the free space in the file system of dir. If nil, the actual free space is used.
	FreeBytes func(dir string) (int64, error)
	// NoSync disables the syncs of the database, but not those of the log. It is for tests in which FS simulates power failures.
	NoSync bool
	// LogSegmentBytes is the size of the log's segments, which are allocated in advance. 0 means 64 MB, as in etcd.
	LogSegmentBytes int64
	// LeastMapBytes is the address space that the database needs even with a small quota. 0 means 10 GiB, as in etcd,
	// which is too much for members that share a process with a limit.
	LeastMapBytes int64
}

// Free returns the free space, in bytes, in the file system of dir.
func (d Disk) Free(dir string) (int64, error) {
	if d.FreeBytes == nil {
		return vfs.FreeBytes(dir)
	}
	return d.FreeBytes(dir)
}

// Files returns the file system for the log and raft's snapshot files. It is never nil.
func (d Disk) Files() vfs.FS {
	if d.FS == nil {
		return vfs.Inheriting{}
	}
	return d.FS
}
