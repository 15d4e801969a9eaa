package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// WriteBack writes the modified pages of a file to the disk, and returns when they are written.
// Without it, the kernel would collect gigabytes and write them all at once.
//
// Unlike a sync, WriteBack gives no guarantee after a crash. It also does not make the file system
// commit its journal, which would delay the syncs of the log.
func WriteBack(f *os.File) error { return writeBack(f, unix.SYNC_FILE_RANGE_WAIT_AFTER) }

// StartWriteBack is like WriteBack, but waits only for the pages of the previous call. The caller can prepare the next
// chunk while the disk writes this one, and the disk still has only one chunk to write at a time.
func StartWriteBack(f *os.File) error { return writeBack(f, 0) }

func writeBack(f *os.File, flags int) error {
	err := unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE|flags)
	if err == unix.ENOSYS || err == unix.ESPIPE || err == unix.EINVAL || err == unix.EOPNOTSUPP {
		return nil // the file system does not support the call, which only improves the timing
	}
	return err
}
