package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// DefaultSegmentBytes is the segment size of etcd, which allocates this space in advance and starts a new segment when it is used up.
const DefaultSegmentBytes = 64 * 1000 * 1000

const (
	brokenSuffix = ".broken"
	tempSuffix   = ".tmp"
)

// segment names one file of the log.
type segment struct {
	seq uint64
	// first is one more than the index of the last entry at the time when the segment was started. If a new leader replaces older entries,
	// the segment also contains entries with lower indexes.
	first uint64
}

// sizedSegment is a segment with its size in bytes. For the segment that is being written, this is the size that was allocated for it.
type sizedSegment struct {
	segment
	bytes int64
}

func (s segment) name() string { return datadir.SegmentName(s.seq, s.first) }

func parseSegment(name string) (segment, bool) {
	seq, first, ok := datadir.ParseSegmentName(name)
	return segment{seq, first}, ok
}

// Exists reports whether dir contains a log. A member with a log is initialized.
func Exists(fsys vfs.FS, dir string) (bool, error) {
	segs, err := listSegments(fsys, dir)
	return len(segs) > 0, err
}

// listSegments returns the segments in order, and none for a directory that does not exist.
func listSegments(fsys vfs.FS, dir string) ([]segment, error) {
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var segs []segment
	for _, f := range files {
		if s, ok := parseSegment(f.Name()); ok {
			segs = append(segs, s)
		}
	}
	for i := 1; i < len(segs); i++ {
		prev, next := segs[i-1], segs[i]
		if next.seq != prev.seq+1 {
			return nil, corrupt(filepath.Join(dir, next.name()), 0,
				"the segment before it is %s: segments %d to %d are missing", prev.name(), prev.seq+1, next.seq-1)
		}
	}
	return segs, nil
}

// readBytes is how much readSegment reads at a time while it searches for the end of the data in a segment. Like the offsets of frames, it
// is a multiple of 8.
const readBytes = 256 << 10

// dataEnd is a variable, so that a test can simulate a file system that gives wrong answers.
var dataEnd = vfs.DataEnd

// readSegment reads a segment into buf, or into a new buffer if that is too small. To save time and memory, the zeroes at the end are only
// counted. They can be most of a segment.
// BenchmarkLoad shows the gain.
func readSegment(fsys vfs.FS, path string, buf []byte) (seg []byte, zeroes int64, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	read := func(from, to int64) error {
		buf = slices.Grow(buf[:0], int(to-from))[:to-from]
		if _, err := io.ReadFull(io.NewSectionReader(f, from, to-from), buf); err != nil {
			return fmt.Errorf("wal: read %s: %w", path, err)
		}
		return nil
	}
	used := info.Size()
	// Reading 64 MB that were only allocated would take a third of the processor time of a start. Some file systems have reported new
	// data as a hole, so make sure that the hole begins with zeroes.
	if end, ok := dataEnd(f); ok && end+2*readBytes < used {
		end = (end + readBytes - 1) / readBytes * readBytes
		if err := read(end, end+readBytes); err != nil {
			return nil, 0, err
		}
		if allZero(buf) {
			used = end
		}
	}
	for used > 0 {
		from := (used - 1) / readBytes * readBytes
		if err := read(from, used); err != nil {
			return nil, 0, err
		}
		if !allZero(buf) {
			break
		}
		used = from
	}
	err = read(0, used)
	return buf, info.Size() - used, err
}

// isTemp reports whether Upkeep or etcd gives this name to an unfinished segment. The directory may be a volume on
// which an operator keeps other files.
func isTemp(name string) bool {
	base, temporary := strings.CutSuffix(name, tempSuffix)
	_, isSegment := parseSegment(base)
	return temporary && (base == "0" || base == "1" || isSegment)
}

// removeTemps deletes segments that were prepared but never used.
func removeTemps(fsys vfs.FS, dir string) error {
	files, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if isTemp(f.Name()) && !f.IsDir() {
			if err := fsys.Remove(filepath.Join(dir, f.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
