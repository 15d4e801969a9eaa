package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// MakeHole frees the disk space of a part of a file, which then reads as zeros. The file keeps its size.
func MakeHole(f *os.File, offset, length int64) error {
	return os.NewSyscallError("fallocate", retryInterrupted(func() error {
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
	}))
}

// MakesHoles reports whether MakeHole frees space in f. It tries this after the end of f, which must not grow
// meanwhile. File systems that copy on write do not count: they keep a large block as long as a part of it is in use.
func MakesHoles(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || OverwritingOf(f.Name()) != InPlace {
		return false
	}
	err = MakeHole(f, info.Size(), 1)
	return err == nil || IsFull(err)
}
