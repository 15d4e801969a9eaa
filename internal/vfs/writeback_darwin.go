package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// WriteBack writes the modified data of a file to the disk. The disk may still have it only in its
// cache, because that is all that fsync(2) does on macOS.
func WriteBack(f *os.File) error {
	return retryInterrupted(func() error { return unix.Fsync(int(f.Fd())) })
}

// StartWriteBack is WriteBack. Only Linux can return before the data is written.
func StartWriteBack(f *os.File) error { return WriteBack(f) }
