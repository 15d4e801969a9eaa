package dbfile

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func revKey(main int) []byte { return schema.AppendRevision(nil, uint64(main), 0, false) }

// fileWith returns an open file with the revisions in [0,n), whose values have 100 bytes.
func fileWith(t *testing.T, n int) *File {
	path := filepath.Join(t.TempDir(), "db")
	var ops []Op
	for main := range n {
		ops = append(ops, Op{Bucket: schema.Key, Key: revKey(main), Value: make([]byte, 100)})
	}
	must(t, Edit(path, ops))
	f, err := OpenFile(t.Context(), path, "")
	must(t, err)
	return f
}

func TestCursorResumes(t *testing.T) {
	f := fileWith(t, 8)
	var c Cursor
	defer c.Close()
	chunk := func(when string, budget int, atEnd bool, want ...uint64) {
		t.Helper()
		var got []uint64
		for c.Resume(f.tx.Bucket(schema.Key.Bytes()), f.file, budget); c.InChunk(); c.Next() {
			main, _, _, _ := schema.ParseRevision(c.Key)
			got = append(got, main)
		}
		if !slices.Equal(got, want) || c.AtEnd() != atEnd {
			t.Errorf("%s: the chunk has %v, and AtEnd is %v; want %v and %v", when, got, c.AtEnd(), want, atEnd)
		}
	}
	chunk("at the start", 300, false, 0, 1)
	chunk("without a budget", 0, false)
	chunk("with the least budget", 1, false, 2)

	must(t, f.Close())
	must(t, Edit(f.Path(), []Op{{Bucket: schema.Key, Key: revKey(2), Delete: true}}))
	f, err := OpenFile(t.Context(), f.Path(), "")
	must(t, err)
	defer f.Close()
	chunk("after the deletion of the last key", 1, false, 3)
	c.End = revKey(6)
	chunk("with an end", 1000, true, 4, 5)
	c.End = nil
	chunk("beyond this end", 1000, true, 6, 7)
	c.Rewind()
	chunk("after Rewind", 1, false, 0)
}
