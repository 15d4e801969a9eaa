package mvcc

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// raise records revision rev as a restore with --bump-revision does.
func (f *fixture) raise(rev int64) {
	f.apply(func(b *backend.Batch) {
		b.Append(revision.Start(rev), nil)
		b.Put(schema.Meta, []byte(schema.MetaScheduledCompaction), revision.Start(rev))
	})
}

// The last revision can be written and read, and no write succeeds after it.
func TestLastRevision(t *testing.T) {
	f := newFixture(t, Config{})
	f.put("a", "1")
	f.raise(revision.Last - 1)
	f.reopen()
	must(t, f.Writable())
	if rev := f.put("a", "2"); rev != revision.Last {
		t.Fatalf("the put has revision %d, want revision.Last", rev)
	}
	for range 2 {
		if err := f.Writable(); err != ErrRevisionsUsedUp {
			t.Errorf("at the last revision: %v", err)
		}
		res, err := f.Range(t.Context(), []byte("a"), nil, RangeOptions{})
		if err != nil || len(res.KVs) != 1 || string(res.KVs[0].Value) != "2" {
			t.Errorf("read at the last revision: %v, %v", res, err)
		}
		f.reopen()
	}
}

// Open must refuse a file whose revisions have reached the end of the int64 range, because the next one would overflow.
func TestRevisionsBeyondTheEnd(t *testing.T) {
	for _, rev := range []int64{math.MaxInt64, math.MinInt64} {
		f := newFixture(t, Config{})
		f.put("a", "1")
		f.apply(func(b *backend.Batch) { b.Append(revision.Start(rev), nil) })
		if _, err := Open(f.backend, Config{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "--bump-revision") {
			t.Errorf("revision %d: %v", rev, err)
		}
	}
}

// If the current revision is compacted during a read, the read tries again at the new current revision. If the store
// has no newer revision, which can happen only if it is damaged, the read must fail instead of trying forever.
func TestReadsBelowTheFloorEnd(t *testing.T) {
	f := newFixture(t, Config{})
	f.put("a", "1")
	f.put("a", "2")
	f.pins.setFloor(3)
	f.revision.Store(2)
	for _, end := range [][]byte{nil, {0}} {
		result := make(chan error, 1)
		go func() {
			_, err := f.Range(context.Background(), []byte("a"), end, RangeOptions{})
			result <- err
		}()
		select {
		case err := <-result:
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("range to %q: %v", end, err)
			}
		case <-time.After(time.Minute):
			panic("the read did not return") // t.Fatal would hang, because closing the store waits for the read
		}
	}
	f.revision.Store(3)
}
