//go:build unix || js

package dbfile

import (
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// reserveBytes is the minimum size of the memory map. bbolt can enlarge its map only while no read
// transaction is open, and the backend always has one. The map must therefore never need to grow. A
// large map costs nothing, because it only reserves address space.
const reserveBytes = 128 << 30

// mapSizes returns the sizes of the memory map to try for a file, the largest first.
//
// The first is twice the size that the file could reach on this disk, so the file cannot outgrow
// its map. The second is for systems that limit the address space: eight times the current size of
// the file, but at least reserveBytes.
func mapSizes(path string, cfg Options, fileBytes int64) []int64 {
	usual := min(max(cfg.InitialMmapBytes, reserveBytes, 8*fileBytes), MostBytes)
	if cfg.FreeBytes != nil {
		free, err := cfg.FreeBytes(filepath.Dir(path))
		if whole := min(2*(fileBytes+min(free, MostBytes)), MostBytes); err == nil && whole > usual {
			return []int64{whole, usual}
		}
	}
	return []int64{usual}
}

// handOver prepares a locked file for bbolt, which will lock it again. On Unix, that needs no preparation.
func handOver(*os.File, *bolt.Options) error { return nil }

// CutMapped truncates a file that is mapped. The removed part must not be in use.
func CutMapped(path string, size int64) error { return os.Truncate(path, size) }

// cutClosed does nothing. It is needed only on Windows, which extends a file to the size of its
// memory map. The file must be truncated there when it is no longer mapped.
func cutClosed(*os.File, int64) error { return nil }

// cutNamed does nothing. It is needed only on Windows, which extends a file to the size of its
// memory map. The file must be truncated there when it is no longer mapped.
func cutNamed(string, int64) error { return nil }

// TakePlace renames a file to path, replacing the open database there. The old file keeps no name, so aside is empty.
func TakePlace(from, path string, rename func(from, to string) error) (aside string, err error) {
	return "", rename(from, path)
}

// putBack does nothing. On Unix, a rename replaces a file in one step, so a crash cannot leave the
// path without a file.
func putBack(string) error { return nil }

// trySegment tries to lock a segment of a log. If etcd has the segment open, it holds this lock, and
// trySegment returns vfs.ErrLocked.
func trySegment(f *os.File) error { return vfs.LockFile(f, false) }
