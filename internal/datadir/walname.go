package datadir

import (
	"fmt"
	"path/filepath"
)

// SegmentSuffix ends the name of each segment.
const SegmentSuffix = ".wal"

// SegmentName returns the name of the segment with a sequence number and a first index.
func SegmentName(seq, first uint64) string {
	return fmt.Sprintf("%016x-%016x%s", seq, first, SegmentSuffix)
}

// ParseSegmentName is the inverse of SegmentName. ok is false for a name that SegmentName does not give.
func ParseSegmentName(name string) (seq, first uint64, ok bool) {
	_, err := fmt.Sscanf(name, "%016x-%016x", &seq, &first)
	return seq, first, err == nil && SegmentName(seq, first) == name
}

// IsSegment reports whether the file at path has the name of a segment.
func IsSegment(path string) bool {
	_, _, ok := ParseSegmentName(filepath.Base(path))
	return ok
}
