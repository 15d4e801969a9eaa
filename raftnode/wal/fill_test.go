package wal

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Syncs are faster if they change no metadata of the file. So entries should overwrite zeroes that were written earlier. In the first
// segment, the log writes zeroes shortly ahead of the entries. Each later segment is filled with zeroes while the segment before it is in
// use.
func TestSpaceIsFilledBeforeItIsUsed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		fsys := testfs.NewMem()
		options := Options{SegmentBytes: 3*fillBytes + fillBytes/2}
		w, err := create(fsys, "/wal", &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))}, options)
		must(t, err)
		defer w.Close()
		ahead := 0 // number of syncs whose entries overwrote zeroes that were written in advance
		const syncs = 300
		for i := range uint64(syncs) {
			time.Sleep(time.Second) // gives the log time to write zeroes
			segments, filled := w.Segments(), w.filled
			entry := &raftpb.Entry{Index: new(i + 1), Term: new(uint64(1)), Data: make([]byte, 30<<10)}
			must(t, w.Append(nil, []*raftpb.Entry{entry}, nil))
			must(t, w.Sync())
			if w.Segments() != segments {
				if w.filled != options.SegmentBytes {
					t.Fatalf("segment %d is filled up to %d of %d bytes", w.Segments(), w.filled, options.SegmentBytes)
				}
				continue
			}
			if w.off <= filled {
				ahead++
			}
			tail := make([]byte, w.filled-w.off)
			if _, err := w.file.ReadAt(tail, w.off); err != nil || !allZero(tail) {
				t.Fatalf("behind offset %d: %v, or no zeroes", w.off, err)
			}
		}
		if w.Segments() < 4 || ahead < syncs*9/10 {
			t.Errorf("%d of %d syncs stayed within what was filled, in %d segments", ahead, syncs, w.Segments())
		}
	})
}

// The log writes no zeroes to the next segment while it receives few entries, as after most starts.
func TestIdleLogFillsNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w, err := create(testfs.NewMem(), "/wal", testMetadata, Options{})
		must(t, err)
		defer w.Close()
		entry := &raftpb.Entry{Index: new(uint64(1)), Term: new(uint64(1)), Data: make([]byte, 30<<10)}
		must(t, errors.Join(w.Append(nil, []*raftpb.Entry{entry}, nil), w.Sync()))
		time.Sleep(time.Hour)
		next, err := w.prep.take()
		must(t, err)
		defer next.file.Close()
		if next.filled != 0 {
			t.Errorf("%d bytes of the next segment were written", next.filled)
		}
	})
}

// Zeroes after a large write would double the amount that its sync waits for. The next small write gets them.
func TestLargeWriteFillsNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w, err := create(testfs.NewMem(), "/wal", &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))},
			Options{SegmentBytes: 16 * fillBytes})
		must(t, err)
		defer w.Close()
		for i, step := range []struct{ write, zeroes int64 }{{2 * fillBytes, 0}, {fillBytes, 0}, {100, fillBytes}} {
			entry := &raftpb.Entry{Index: new(uint64(i + 1)), Term: new(uint64(1)), Data: make([]byte, step.write)}
			must(t, w.Append(nil, []*raftpb.Entry{entry}, nil))
			must(t, w.Sync())
			if got := w.filled - w.off; got != step.zeroes {
				t.Errorf("%d zeroes after a write of %d bytes, want %d", got, step.write, step.zeroes)
			}
		}
	})
}
