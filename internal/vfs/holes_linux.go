package vfs

import (
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

// DataEnd returns an offset after which, according to the file system, nothing was ever written to a file. It does not read the
// file, and keeps its position. ok is false if the file system cannot tell, or if f is not a file of OS.
func DataEnd(f File) (end int64, ok bool) {
	if _, isReal := f.(osFile); !isReal {
		return 0, false
	}
	position, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, false
	}
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if ok = errors.Is(err, unix.ENXIO); err != nil {
			break
		}
		hole, err := f.Seek(data, unix.SEEK_HOLE)
		if err != nil || hole <= end {
			break
		}
		end = hole
	}
	_, err = f.Seek(position, io.SeekStart)
	return end, ok && err == nil
}
