package boltfile

import (
	"bytes"
	"io"
	"testing"
)

// recorder remembers the results of its reads.
type recorder struct {
	file  io.ReaderAt
	reads [][]byte
}

func (r *recorder) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.file.ReadAt(p, offset)
	r.reads = append(r.reads, bytes.Clone(p[:n]))
	return n, err
}

func TestLoadPathReadsOnePageOfEachLevel(t *testing.T) {
	bucket, file := scattered(t, 3000)
	depth := bucket.Stats().Depth
	for _, n := range []int{0, 1, 1234, 2999} {
		r := recorder{file: file}
		LoadPath(bucket, &r, numberKey(n))
		if len(r.reads) != depth {
			t.Fatalf("key %d: %d reads in a tree of depth %d", n, len(r.reads), depth)
		}
		leaf, found := parsePage(r.reads[depth-1]), false
		for i := range leaf.count {
			key, _, _ := leaf.pair(i)
			found = found || bytes.Equal(key, numberKey(n))
		}
		if leaf.flags != flagLeaf || !found {
			t.Errorf("key %d is not in the last page that was read", n)
		}
	}
}
