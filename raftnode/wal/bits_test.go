package wal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// variedLog returns an open log of several segments, with all kinds of records. Its terms and votes are so small that
// they would also be valid as the types and terms of entries. The last entry is synced, but not committed.
func variedLog(t *testing.T) (*testfs.Mem, *WAL) {
	disk := testfs.NewMem()
	w, err := create(disk, testDir, testMetadata, Options{SegmentBytes: 400})
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	for index := uint64(1); index <= 7; index++ {
		term := (index + 1) / 2
		e := entry(term, index, fmt.Sprint("put ", index))
		if index%2 == 1 {
			e.Data = nil // the first entry of a leader
		}
		if index%3 == 0 {
			e.Type = raftpb.EntryNormal.Enum() // etcd up to 3.6 always writes the type
		}
		must(t, w.Append(hardState(term, index%3, index-1), nil, nil))
		if index == 2 {
			must(t, w.Append(nil, nil, snapshot(1, 1)))
		}
		must(t, w.Append(nil, []*raftpb.Entry{e}, nil))
		must(t, w.Sync())
	}
	if w.Segments() < 2 || w.Offset() < 200 {
		t.Fatalf("the log has %d segments, and %d bytes in the last one", w.Segments(), w.Offset())
	}
	return disk, w
}

// expectFlipsNoticed flips each bit of the log in turn. read must return ErrCorrupt, or the same text as before.
func expectFlipsNoticed(t *testing.T, disk *testfs.Mem, w *WAL, read func() (string, error)) {
	want, err := read()
	must(t, err)
	for _, s := range w.segments {
		path := filepath.Join(testDir, s.name())
		whole, err := vfs.ReadFile(disk, path)
		must(t, err)
		f, err := disk.OpenFile(path, os.O_RDWR, 0)
		must(t, err)
		for at, intact := range bytes.TrimRight(whole, "\x00") {
			for bit := range 8 {
				_, err := f.WriteAt([]byte{intact ^ 1<<bit}, int64(at))
				must(t, err)
				got, err := read()
				if !strings.HasPrefix(want, got) || !errors.Is(err, ErrCorrupt) && (err != nil || got != want) {
					t.Fatalf("bit %d of byte %d in %s: error %v after\n%s", bit, at, s.name(), err, got)
				}
			}
			_, err := f.WriteAt([]byte{intact}, int64(at))
			must(t, err)
		}
		must(t, f.Close())
	}
}

func TestEveryBitAtStart(t *testing.T) {
	disk, w := variedLog(t)
	expectFlipsNoticed(t, disk, w, func() (string, error) {
		rec, err := Load(disk, testDir)
		if err != nil {
			return "", err
		}
		return describe(rec), nil
	})
}

// A reader must not take damage for the end of the log, because a follower would wait for the rest forever.
func TestEveryBitForAFollower(t *testing.T) {
	disk, w := variedLog(t)
	for _, from := range []uint64{1, w.segments[1].first} {
		expectFlipsNoticed(t, disk, w, func() (text string, err error) {
			err = w.ReadFrom(from).Read(func(ents []*raftpb.Entry) error {
				for _, e := range ents {
					text += fmt.Sprintf("%d/%d %v %q\n", e.GetIndex(), e.GetTerm(), e.GetType(), e.GetData())
				}
				return nil
			})
			return text, err
		})
	}
}

// A power failure can lose a sector that ends with the length of a record, and this length may have only one bit set.
func TestLostLengthIsTorn(t *testing.T) {
	for size := range 32 {
		e := &encoder{buf: make([]byte, sectorBytes-lengthBytes)}
		e.entry(entry(1, 1, strings.Repeat("x", size)))
		clear(e.buf[:sectorBytes])
		d := &decoder{seg: e.buf, off: sectorBytes - lengthBytes}
		if tail, err := scanSegment(d, "segment", nil); tail == nil {
			t.Errorf("with %d bytes of data: %v", size, err)
		}
	}
}
