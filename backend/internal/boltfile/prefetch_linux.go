package boltfile

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// load starts to read all runs into the page cache, and waits for them. Pages that are already there cost almost
// nothing.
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
	return awaitRuns(file, runs, pageSize)
}

// awaitRuns waits for both ends of each run. A leaf that was just written is in memory, but the pages after it may not
// be. Without a wait for these, thousands of reads could queue up in front of those of requests.
func awaitRuns(file io.ReaderAt, runs []pageRange, pageSize uint64) error {
	one := make([]byte, 1)
	for _, run := range runs {
		for _, id := range []uint64{run.first, run.last} {
			// A run may end beyond the file.
			if _, err := file.ReadAt(one, int64(id*pageSize)); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
	}
	return nil
}
