//go:build !linux

package boltfile

import "os"

// load reads the runs into the page cache, one after the other.
func load(file *os.File, runs []pageRange, pageSize uint64) error {
	buffer := make([]byte, runPages*pageSize)
	for _, run := range runs {
		if _, err := file.ReadAt(buffer[:run.length()*pageSize], int64(run.first*pageSize)); err != nil {
			return err
		}
	}
	return nil
}
