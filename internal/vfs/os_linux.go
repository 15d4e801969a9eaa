package vfs

import (
	"math"
	"math/bits"
	"os"

	"golang.org/x/sys/unix"
)

func datasync(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// allocate reserves space and also extends the file, which fallocate(2) does in mode 0. Later
// appends then change no metadata, and fdatasync needs only one write.
func allocate(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }

// FreeBytes returns the space that an unprivileged process may still use on the file system that contains dir.
func FreeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := retryInterrupted(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return availableBytes(&st), nil
}

// availableBytes returns the available space. Blocks are counted in units of f_frsize, not of
// f_bsize, the preferred size of a transfer. For a directory shared with a virtual machine, f_bsize
// is 256 times as large.
//
// Old file systems leave f_frsize at 0, and some file systems without a limit report more blocks
// than an int64 can express in bytes.
func availableBytes(st *unix.Statfs_t) int64 {
	if st.Blocks == 0 && st.Bavail == 0 { // ramfs, and tmpfs without a size, report no figures at all
		return math.MaxInt64
	}
	unit := uint64(st.Frsize)
	if unit == 0 {
		unit = uint64(st.Bsize)
	}
	high, low := bits.Mul64(st.Bavail, unit)
	if high > 0 || low > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(low)
}
