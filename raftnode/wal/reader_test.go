package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// The reader must return exactly the committed entries, even if new leaders replace uncommitted ones while it reads.
func TestReaderReturnsCommittedEntries(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 1))
		w, err := create(testfs.NewMem(), testDir, testMetadata, Options{SegmentBytes: 2048})
		must(t, err)
		want := []string{""} // the committed entries by index; there is no entry 0
		term, last, commit := uint64(1), uint64(0), uint64(0)
		log := []string{""}
		from := 1 + random.Uint64N(40)
		r := w.ReadFrom(from)
		var got []string
		read := func() {
			t.Helper()
			err := r.Read(func(ents []*raftpb.Entry) error {
				for _, e := range ents {
					if e.GetIndex() != from+uint64(len(got)) {
						t.Fatalf("seed %d: entry %d follows entry %d", seed, e.GetIndex(), from+uint64(len(got))-1)
					}
					got = append(got, fmt.Sprintf("%d/%s", e.GetTerm(), e.GetData()))
				}
				return nil
			})
			must(t, err)
		}
		for range 200 {
			switch random.IntN(6) {
			case 0: // a new leader replaces uncommitted entries
				term++
				last = commit + random.Uint64N(last-commit+1)
				log = log[:last+1]
			case 1:
				if random.IntN(3) == 0 {
					read()
				}
			default:
				last++
				data := strings.Repeat("x", random.IntN(300))
				log = append(log, fmt.Sprintf("%d/%s", term, data))
				must(t, w.Append(nil, []*raftpb.Entry{entry(term, last, data)}, nil))
			}
			if random.IntN(2) == 0 {
				commit += random.Uint64N(last - commit + 1)
				want = append(want, log[len(want):commit+1]...)
				must(t, w.Append(hardState(term, 1, commit), nil, nil))
			}
			if random.IntN(2) == 0 {
				must(t, w.Sync())
			}
		}
		must(t, w.Sync())
		read()
		if from < uint64(len(want)) && strings.Join(got, " ") != strings.Join(want[from:], " ") {
			t.Fatalf("seed %d: read %d entries from %d on, %d are committed", seed, len(got), from, len(want)-1)
		}
		must(t, w.Close())
	}
}

func TestReaderOfReleasedEntries(t *testing.T) {
	w, err := create(testfs.NewMem(), testDir, testMetadata, Options{SegmentBytes: 2048})
	must(t, err)
	defer w.Close()
	write := func(from, to uint64) {
		for i := from; i <= to; i++ {
			must(t, w.Append(hardState(1, 1, i), []*raftpb.Entry{entry(1, i, strings.Repeat("x", 500))}, nil))
			must(t, w.Sync())
		}
	}
	read := func(from uint64) (n int, err error) {
		err = w.ReadFrom(from).Read(func(ents []*raftpb.Entry) error { n += len(ents); return nil })
		return n, err
	}
	write(1, 40)
	w.Keep(20, 1<<20)
	must(t, w.Release(35))
	if n, err := read(20); n != 21 || err != nil {
		t.Errorf("%d entries from 20 on, %v", n, err)
	}
	if _, ok, _ := w.BytesFrom(1); ok {
		t.Error("the beginning of the log is said to be there")
	}
	if bytes, ok, err := w.BytesFrom(20); !ok || err != nil || bytes < 8000 || bytes > 14000 {
		t.Errorf("%d bytes from 20 on, %v, %v", bytes, ok, err)
	}
	if _, err := read(1); !errors.Is(err, ErrReleased) {
		t.Errorf("the beginning: %v", err)
	}

	// If the log is larger than the limit, Release deletes segments even though other members need them.
	w.Keep(20, 7000) // room for two full segments and the allocated size of the current one
	must(t, w.Release(35))
	if w.Segments() != 3 {
		t.Errorf("%d segments, want 3", w.Segments())
	}

	// A snapshot has replaced some entries.
	must(t, w.Append(hardState(1, 1, 100), []*raftpb.Entry{entry(1, 101, "x")}, snapshot(100, 1)))
	must(t, w.Append(hardState(1, 1, 101), nil, nil))
	must(t, w.Sync())
	if _, err := read(50); !errors.Is(err, ErrReleased) {
		t.Errorf("entries that were skipped: %v", err)
	}
	if n, err := read(101); n != 1 || err != nil {
		t.Errorf("%d entries behind the snapshot, %v", n, err)
	}
}

// A log contains entries that were never committed, until a snapshot from the leader replaces them. Later, the
// member writes a snapshot record for its own state, which replaces nothing.
func TestReaderOfEntriesThatASnapshotReplaced(t *testing.T) {
	for _, test := range []struct {
		name string
		last uint64 // index of the last uncommitted entry
	}{
		{"before the index of the snapshot", 15},
		{"beyond the index of the snapshot", 25},
	} {
		t.Run(test.name, func(t *testing.T) {
			w, err := create(testfs.NewMem(), testDir, testMetadata, Options{})
			must(t, err)
			defer w.Close()
			for i := uint64(1); i <= test.last; i++ {
				must(t, w.Append(hardState(1, 1, min(i, 10)), []*raftpb.Entry{entry(1, i, "x")}, nil))
			}
			must(t, w.Append(hardState(2, 2, 20), nil, snapshot(20, 2)))
			for i := uint64(21); i <= 30; i++ {
				must(t, w.Append(hardState(2, 2, i), []*raftpb.Entry{entry(2, i, "x")}, nil))
			}
			must(t, w.Append(nil, nil, snapshot(28, 2)))
			must(t, w.Append(hardState(2, 2, 31), []*raftpb.Entry{entry(2, 31, "x")}, nil))
			must(t, w.Sync())
			for _, read := range []struct {
				from, last uint64
				err        error
			}{
				{5, 10, ErrReleased},
				{11, 0, ErrReleased},
				{20, 0, ErrReleased},
				{21, 31, nil},
			} {
				last := uint64(0)
				err := w.ReadFrom(read.from).Read(func(ents []*raftpb.Entry) error { last = ents[len(ents)-1].GetIndex(); return nil })
				if last != read.last || !errors.Is(err, read.err) {
					t.Errorf("from entry %d: read up to %d, error %v; want %d, %v", read.from, last, err, read.last, read.err)
				}
			}
		})
	}
}
