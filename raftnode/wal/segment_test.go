package wal

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// readSegment returns the number of zeroes at the end of a segment instead of the zeroes themselves. It must return all other zeroes, even
// in a buffer that contains old data.
func TestReadSegment(t *testing.T) {
	fsys := testfs.NewMem()
	buf := bytes.Repeat([]byte{0xff}, 7*readBytes)
	for _, c := range []struct {
		size   int
		data   []int // offsets of the bytes that are not zero
		zeroes int
	}{
		{size: 0}, {size: 5, zeroes: 5}, {size: 5, data: []int{4}},
		{size: 4 * readBytes, data: []int{0}, zeroes: 3 * readBytes},
		{size: 4*readBytes + 3, data: []int{0, 3*readBytes + 8}, zeroes: 3},
		{size: 7 * readBytes, data: []int{readBytes - 1, 2 * readBytes, 5 * readBytes}, zeroes: readBytes},
		{size: 3*readBytes + 3, data: []int{3*readBytes + 1}},
	} {
		t.Run(fmt.Sprint(c.size, c.data), func(t *testing.T) {
			want := make([]byte, c.size)
			for _, at := range c.data {
				want[at] = 1
			}
			f, err := fsys.Create("segment")
			must(t, err)
			_, err = f.WriteAt(want, 0)
			must(t, err)
			must(t, f.Close())
			var d decoder
			d.seg, d.zeroes, err = readSegment(fsys, "segment", buf)
			must(t, err)
			if d.zeroes != int64(c.zeroes) {
				t.Errorf("%d zeroes at the end, want %d", d.zeroes, c.zeroes)
			}
			small, _, err := readSegment(fsys, "segment", nil)
			must(t, err)
			if !bytes.Equal(small, d.seg) || cap(small) > len(small)+readBytes {
				t.Errorf("a new buffer has %d bytes for %d of the file", cap(small), len(d.seg))
			}
			if d.extend() != (c.zeroes > 0) || !bytes.Equal(d.seg, want) {
				t.Error("with the zeroes it is not the file")
			}
		})
	}
}

// A value that consists of zeroes can be directly before the zeroes at the end of the file. It must be read completely.
func TestValueOfZeroesAtTheEnd(t *testing.T) {
	fsys := testfs.NewMem()
	w, err := create(fsys, testDir, testMetadata)
	must(t, err)
	value := string(make([]byte, 3*readBytes))
	must(t, w.Append(hardState(1, 0, 2), []*raftpb.Entry{entry(1, 1, value), entry(1, 2, "a")}, nil))
	must(t, w.Append(nil, []*raftpb.Entry{entry(1, 3, value)}, nil))
	must(t, w.Sync())
	must(t, w.Close())
	rec, err := Load(fsys, testDir)
	must(t, err)
	if n := len(rec.Entries); n != 3 || string(rec.Entries[2].GetData()) != value || rec.Repaired != "" {
		t.Errorf("%d entries recovered, want 3; repaired: %q", n, rec.Repaired)
	}
}

// A full segment can end with a value that consists of zeroes. A reader must not mistake these zeroes for unused space, and report the
// segment as corrupt.
func TestValueOfZeroesAtTheEndOfAFullSegment(t *testing.T) {
	w, err := create(testfs.NewMem(), testDir, testMetadata, Options{SegmentBytes: readBytes})
	must(t, err)
	value := string(make([]byte, 3*readBytes))
	must(t, w.Append(nil, []*raftpb.Entry{entry(1, 1, value)}, nil))
	must(t, w.Sync()) // starts the next segment
	must(t, w.Append(hardState(1, 0, 1), nil, nil))
	must(t, w.Sync())
	read := 0
	must(t, w.ReadFrom(1).Read(func(entries []*raftpb.Entry) error {
		for _, e := range entries {
			read += len(e.GetData())
		}
		return nil
	}))
	if read != len(value) || w.Segments() != 2 {
		t.Errorf("%d bytes were read from %d segments, want %d from 2", read, w.Segments(), len(value))
	}
	must(t, w.Close())
}

// readSegment skips the part of a real file that was only allocated. It still finds data after a hole, and data that the file system
// reports as a hole.
func TestReadSegmentWithHoles(t *testing.T) {
	const size = 32 * readBytes
	for name, test := range map[string]struct {
		from, to int64 // of the data
		wrongEnd bool
	}{
		"data at the start":       {from: 0, to: 100},
		"data after a hole":       {from: 20 * readBytes, to: 20*readBytes + 1},
		"data reported as a hole": {from: 0, to: 3*readBytes + 100, wrongEnd: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.wrongEnd {
				dataEnd = func(vfs.File) (int64, bool) { return 4096, true }
				defer func() { dataEnd = vfs.DataEnd }()
			}
			path := filepath.Join(t.TempDir(), "segment")
			f, err := vfs.OS{}.Create(path)
			if err != nil {
				t.Fatal(err)
			}
			data := bytes.Repeat([]byte{1}, int(test.to-test.from))
			_, err = f.WriteAt(data, test.from)
			if err := errors.Join(err, f.Preallocate(size), f.Close()); err != nil {
				t.Fatal(err)
			}
			seg, zeroes, err := readSegment(vfs.OS{}, path, nil)
			if err != nil || int64(len(seg))+zeroes != size || int64(len(seg)) < test.to || !bytes.Equal(seg[test.from:test.to], data) {
				t.Errorf("read %d bytes and counted %d zeroes, but the data ends at %d: %v", len(seg), zeroes, test.to, err)
			}
		})
	}
}

func TestOnlyUnfinishedSegmentsAreRemoved(t *testing.T) {
	name := segment{seq: 1, first: 2}.name()
	for file, removed := range map[string]bool{
		"0.tmp": true, "1.tmp": true, name + ".tmp": true,
		"notes.tmp": false, "10.tmp": false, name + ".copy.tmp": false, name: false,
	} {
		fsys := testfs.NewMem()
		if err := errors.Join(fsys.MkdirAll("wal", 0o700), vfs.WriteFile(fsys, "wal/new", "wal/"+file, nil),
			removeTemps(fsys, "wal")); err != nil {
			t.Fatal(err)
		}
		if _, err := fsys.Stat("wal/" + file); (err != nil) != removed {
			t.Errorf("%s: %v; want it removed: %t", file, err, removed)
		}
	}
}
