package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// datasync syncs the file completely. On macOS, fsync(2) leaves the data in the cache of the disk.
// Package os therefore uses F_FULLFSYNC.
func datasync(f *os.File) error { return f.Sync() }

// allocate reserves space after the end of the file, contiguously if possible, and extends the file.
func allocate(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	space := unix.Fstore_t{Flags: unix.F_ALLOCATECONTIG | unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: size - info.Size()}
	err = unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &space)
	if errors.Is(err, unix.ENOSPC) {
		space.Flags = unix.F_ALLOCATEALL
		err = unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &space)
	}
	if errors.Is(err, unix.ENOTSUP) {
		return errors.ErrUnsupported
	}
	if err != nil {
		return err
	}
	return f.Truncate(size)
}

// FreeBytes returns the space that an unprivileged process may still use on the file system that contains dir.
func FreeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := retryInterrupted(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if st.Blocks == 0 { // a file system without a size reports no figures at all
		return reserve.Unknown, nil
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}
