package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Unshare gives a file on XFS its own blocks in place of those that it shares with a copy, so that overwriting it takes
// no space later. This takes up to the size of the file now. It has no effect on other file systems.
func Unshare(f *os.File, size int64) error {
	if !isOnXFS(f) || size == 0 {
		return nil
	}
	return os.NewSyscallError("fallocate", retryInterrupted(func() error {
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_UNSHARE_RANGE|unix.FALLOC_FL_KEEP_SIZE, 0, size)
	}))
}
