package wal

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Only a sync may rely on a recent check. Renames and removals could hit the files of another log.
func TestWhenDisplacementIsNoticed(t *testing.T) {
	const segmentBytes = 64 << 10
	write := func(w *WAL, bytes int) error {
		next := entry(1, w.lastIndex+1, strings.Repeat("x", bytes))
		return errors.Join(w.Append(nil, []*raftpb.Entry{next}, nil), w.Sync())
	}
	for _, c := range []struct {
		name  string
		after time.Duration
		do    func(*WAL) error
		want  error
	}{
		{"early sync", placeInterval - 1, func(w *WAL) error { return write(w, 1) }, nil},
		{"sync", placeInterval, func(w *WAL) error { return write(w, 1) }, ErrDisplaced},
		{"next segment", 0, func(w *WAL) error { return write(w, segmentBytes) }, ErrDisplaced},
		{"snapshot record", 0, func(w *WAL) error {
			return errors.Join(w.Append(nil, nil, &walpb.Snapshot{}), w.Sync())
		}, ErrDisplaced},
		{"release", 0, func(w *WAL) error { return w.Release(1) }, ErrDisplaced},
		{"rebase", 0, func(w *WAL) error { return w.Rebase(&walpb.Snapshot{}, nil, hardState(1, 0, 0)) }, ErrDisplaced},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var displaced error
				options := Options{SegmentBytes: segmentBytes, InPlace: func(string) error { return displaced }}
				w, err := create(testfs.NewMem(), testDir, testMetadata, options)
				must(t, err)
				defer w.Close()
				must(t, write(w, 1))
				displaced = ErrDisplaced
				time.Sleep(c.after)
				if err := c.do(w); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
