package vfs

import (
	"math/bits"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// FreeBytes returns the space that this process may still use on the file system that contains dir. It is
// reserve.Unknown if the file system has no figures.
func FreeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := retryInterrupted(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return availableBytes(&st, isRoot()), nil
}

// FreeInodes returns the number of files that can still be created on the file system that contains dir, or
// reserve.Unknown.
func FreeInodes(dir string) int64 {
	var st unix.Statfs_t
	if retryInterrupted(func() error { return unix.Statfs(dir, &st) }) != nil || st.Files == 0 { // as on Btrfs
		return reserve.Unknown
	}
	return int64(min(st.Ffree, reserve.Unknown))
}

// isRoot reports whether this process is root for the file systems. The root of a user namespace is not.
var isRoot = sync.OnceValue(func() bool {
	users, _ := os.ReadFile("/proc/self/uid_map") // without it, the reserved blocks are left alone
	return os.Geteuid() == 0 && strings.Join(strings.Fields(string(users)), " ") == "0 0 4294967295"
})

// availableBytes returns the available space. Blocks are counted in units of f_frsize, not of
// f_bsize, the preferred size of a transfer. For a directory shared with a virtual machine, f_bsize
// is 256 times as large.
//
// Old file systems leave f_frsize at 0, and some file systems without a limit report more blocks
// than an int64 can express in bytes.
func availableBytes(st *unix.Statfs_t, root bool) int64 {
	if st.Blocks == 0 && st.Bavail == 0 { // ramfs, and tmpfs without a size, report no figures at all
		return reserve.Unknown
	}
	blocks := st.Bavail
	// ext4 keeps some of its free blocks for root, and 4096 clusters for itself, but at most 2 % of the disk. With the
	// feature bigalloc, a cluster has many blocks, and statfs does not say how many.
	ext4Own := max(4096, st.Blocks/50)
	if root && st.Type == unix.EXT4_SUPER_MAGIC && st.Bfree > blocks+ext4Own {
		blocks = st.Bfree - ext4Own
	}
	unit := uint64(st.Frsize)
	if unit == 0 {
		unit = uint64(st.Bsize)
	}
	high, low := bits.Mul64(blocks, unit)
	if high > 0 {
		return reserve.Unknown
	}
	return int64(min(low, reserve.Unknown))
}
