package wal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// File describes a segment of a log.
type File struct {
	Name string
	// First is the index of the first entry that the segment can contain.
	First uint64
	// Bytes is the size of the file, including space that was allocated in advance.
	Bytes int64
}

// Files returns the segments of a log, oldest first. It may be called while a WAL writes to the log.
func Files(fsys vfs.FS, dir string) ([]File, error) {
	segs, err := segmentsOf(fsys, dir)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, s := range segs {
		info, err := fsys.Stat(filepath.Join(dir, s.name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted by Release after the segments were listed
		}
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: s.name(), First: max(1, s.first), Bytes: info.Size()})
	}
	return files, nil
}

// ReadSince is like Read, but it skips old segments. It starts with the segment that contains the committed entry with the given index, or
// with the oldest segment if that one was deleted.
func ReadSince(fsys vfs.FS, dir string, index uint64, fn func(Record) error) (tornTail string, err error) {
	segs, err := segmentsOf(fsys, dir)
	if err != nil {
		return "", err
	}
	tail, _, err := scan(fsys, dir, segs[max(0, holding(segs, index)):], fn)
	if tail != nil {
		return tail.reason, err
	}
	return "", err
}
