package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func datasync(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// allocate reserves space and also extends the file, which fallocate(2) does in mode 0. Later
// appends then change no metadata, and fdatasync needs only one write.
func allocate(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }
