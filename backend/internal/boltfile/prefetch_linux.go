package boltfile

import (
	"os"

	"golang.org/x/sys/unix"
)

// load starts to read all runs into the page cache, and waits for the last one. Pages that are already there cost
// almost nothing.
func load(file *os.File, runs []pageRange, pageSize uint64) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		for _, run := range runs {
			size := run.length() * pageSize
			_ = unix.Fadvise(int(fd), int64(run.first*pageSize), int64(size), unix.FADV_WILLNEED) // only a hint
		}
	})
	if err != nil {
		return err
	}
	_, err = file.ReadAt(make([]byte, 1), int64(runs[len(runs)-1].first*pageSize))
	return err
}
