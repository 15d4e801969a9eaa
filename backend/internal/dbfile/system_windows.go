package dbfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/windows"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// mapSizes returns the sizes of the memory map to try for a file.
//
// bbolt can enlarge its map only while no read transaction is open, and the backend always has one.
// The map must therefore never need to grow. While a file is mapped, Windows extends it to the size
// of the map. The file is sparse, so this takes no disk space.
func mapSizes(_ string, cfg Options, fileBytes int64) []int64 {
	const step = 1 << 30 // bbolt enlarges maps in steps of this size
	size := cfg.InitialMmapBytes
	if fileBytes > size {
		size = fileBytes + step
	}
	return []int64{(size + step - 1) / step * step}
}

// handOver prepares a locked file for bbolt. bbolt locks the file itself and would wait for our
// lock, so handOver releases it.
func handOver(f *os.File, opts *bolt.Options) error {
	if opts.Mlock { // on Windows, this option makes bbolt panic
		return errors.New("a database cannot be kept in memory on Windows (--memory-mlock)")
	}
	opts.Timeout = lockWait
	if !opts.ReadOnly {
		if err := vfs.SetSparse(f); err != nil {
			return err
		}
	}
	return vfs.UnlockFile(f)
}

// CutMapped does nothing, because Windows cannot truncate a mapped file. cutClosed truncates it
// later.
func CutMapped(string, int64) error { return nil }

// cutClosed truncates a file to the given size, which must be that of its database. The file must no
// longer be mapped.
func cutClosed(f *os.File, size int64) error { return f.Truncate(size) }

// cutNamed truncates the file at path to the given size, which must be that of its database. The file
// must no longer be mapped.
func cutNamed(path string, size int64) error { return os.Truncate(path, size) }

// replacedInfix is part of the names of files that another file has replaced.
const replacedInfix = TempInfix + "replaced."

// TakePlace renames a file to path, replacing the open database there. Windows cannot replace a mapped file, so the old
// file is first renamed to aside. The caller must remove it after closing it.
func TakePlace(from, path string, rename func(from, to string) error) (aside string, err error) {
	aside = fmt.Sprintf("%s%s%016x", path, replacedInfix, time.Now().UnixNano())
	if err := rename(path, aside); err != nil {
		return "", err
	}
	if err := rename(from, path); err != nil {
		return "", errors.Join(err, rename(aside, path))
	}
	return aside, nil
}

// putBack restores the original name of a file if a crash happened between the two renames of TakePlace.
func putBack(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		// The file exists, or it is inaccessible. The caller opens it next, and will get the same error.
		return nil
	}
	replaced, err := vfs.Find(filepath.Dir(path), filepath.Base(path)+replacedInfix+"*")
	if err != nil || len(replaced) == 0 {
		return err
	}
	return os.Rename(replaced[len(replaced)-1], path) // the newest one, because the names contain the time
}

// trySegment tries to lock the first byte of a segment of a log. If etcd has the segment open, it holds
// this lock, and trySegment returns vfs.ErrLocked.
func trySegment(f *os.File) error {
	const how = windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), how, 0, 1, 0, &windows.Overlapped{})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return vfs.ErrLocked
	}
	return err
}
