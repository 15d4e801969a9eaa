package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// between is a context that calls fn between two chunks of a hash, when the hash checks whether its context has ended.
type between struct {
	context.Context
	fn func()
}

func (b between) Err() error {
	b.fn()
	return b.Context.Err()
}

const valueBytes = 64 << 10

// megabytes writes n MiB of values to two keys, and finally deletes one of them.
func megabytes(f *fixture, n int) {
	for i := range n << 20 / valueBytes {
		value := bytes.Repeat([]byte{byte(i)}, valueBytes)
		f.write(func(w *WriteTxn) { w.Put(fmt.Appendf(nil, "k%d", i%2), value, 0) })
	}
	f.write(func(w *WriteTxn) { w.DeleteRange([]byte("k1"), nil) })
}

// A hash covers the history as it was when the hash started, regardless of later writes and compactions. A compaction
// must not overtake the hash. The file must reuse pages that neither the hash nor the compaction needs.
func TestHashDuringCompaction(t *testing.T) {
	for _, floor := range []int64{0, 8} {
		t.Run(fmt.Sprint("compacted at ", floor), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { testHashDuringCompaction(t, floor) })
		})
	}
}

func testHashDuringCompaction(t *testing.T, floor int64) {
	f := newFixture(t, Config{})
	megabytes(f, 24)
	rev := f.Revision()
	if floor > 0 {
		must(t, f.compact(floor))
	}
	want, err := f.ReadHashKV(t.Context(), rev)
	must(t, err)
	f.marks() // waits until everything is in the file
	before := f.backend.Sizes().File
	asked, written, stored := 0, int64(0), len(f.stored())
	compacted := make(<-chan struct{})
	got, err := f.ReadHashKV(between{t.Context(), func() {
		asked++
		switch asked {
		case 1: // the hash has not read anything yet
			return
		case 2:
			if compacted, err = f.startCompaction(rev - 1); err != nil {
				t.Error(err)
			}
		}
		// Let the compaction continue until it is finished or has to wait for the hash. It may pause between chunks.
		time.Sleep(time.Second)
		synctest.Wait()
		if _, finished := f.marks(); finished >= rev-1 {
			t.Error("the compaction finished before the hash")
		}
		if stalled := f.CompactionStalledFor(); stalled >= time.Second {
			t.Errorf("stalled for %v, although the compaction waits for the hash", stalled)
		}
		if now := len(f.stored()); now < stored {
			stored = now
			for range 32 {
				f.put("k0", string(make([]byte, valueBytes)))
				written += valueBytes
				stored++
			}
		}
		if err := f.backend.Flush(t.Context()); err != nil {
			t.Error(err)
		}
	}}, rev)
	if err != nil || got.Hash != want.Hash || got.HashRevision != rev || got.CompactRevision != want.CompactRevision {
		t.Errorf("hash %+v (%v), want %+v", got, err, want)
	}
	t.Logf("the file of %d bytes grew by %d bytes while %d bytes were written", before, f.backend.Sizes().File-before, written)
	if grown := f.backend.Sizes().File - before; written == 0 || grown > written*3/4 {
		t.Errorf("the file grew by %d bytes while %d bytes were written", grown, written)
	}
	<-compacted
	if after, err := f.ReadHashKV(t.Context(), rev); err != nil || after.CompactRevision != rev-1 {
		t.Errorf("hash after the compaction: %+v, %v", after, err)
	}
}

// If the store is replaced during a hash, the result is the hash of the new content.
func TestHashOfReplacedStore(t *testing.T) {
	f := newFixture(t, Config{})
	megabytes(f, 5)
	chunks := 0
	got, err := f.ReadHashKV(between{t.Context(), func() {
		if chunks++; chunks != 2 {
			return
		}
		if err := f.Replace(func() error {
			f.apply(func(b *backend.Batch) {
				b.Append(revision.Start(1000), nil)
				b.Put(schema.Meta, []byte(schema.MetaScheduledCompaction), revision.Start(1000))
			})
			return f.backend.Flush(t.Context())
		}); err != nil {
			t.Error(err)
		}
	}}, 0)
	want, err2 := f.ReadHashKV(t.Context(), 0)
	if err := errors.Join(err, err2); err != nil || got != want || want.HashRevision != 1000 {
		t.Errorf("hash %+v of the replaced store, want %+v: %v", got, want, err)
	}
}

// The hash of a compaction equals the hash before it, unless the compaction keeps only deletions. A store knows this
// before the compaction, after it, and after a later one.
func TestHasOneHashKV(t *testing.T) {
	for end, want := range map[string]bool{"b": true, "c": false} {
		f := newFixture(t, Config{})
		f.put("a", "1")
		must(t, f.compact(f.put("b", "1")))
		rev := f.write(func(w *WriteTxn) { w.DeleteRange([]byte("a"), []byte(end)) })
		before, err := f.HashKV(t.Context(), rev)
		must(t, err)
		for _, at := range []int64{0, rev, f.put("c", "1")} {
			if at != 0 {
				must(t, f.compact(at))
				if after, err := f.HashKV(t.Context(), rev); err != nil || (after.Hash == before.Hash) != want {
					t.Errorf("keys deleted up to %s: first %+v, then %+v (%v)", end, before, after, err)
				}
			}
			if got := f.HasOneHashKV(t.Context(), rev); got != want {
				t.Errorf("keys deleted up to %s, compacted at %d: got %v", end, at, got)
			}
		}
	}
}

// A put and a compaction overtake a hash of the newest revision, while it waits for a replacement of the state.
func TestHashOfNewestRevisionIsNeverCompacted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{})
		hashed := make(chan error, 1)
		_, err := f.ReplaceAnd(func() error { return nil }, func() error {
			go func() {
				_, err := f.HashKV(t.Context(), 0)
				hashed <- err
			}()
			synctest.Wait()
			batch := f.backend.Begin()
			defer batch.Commit(1, 1)
			w := f.Begin(batch)
			w.Put([]byte("a"), nil, 0)
			_, err := f.Compact(batch, w.End())
			return err
		})
		must(t, err)
		must(t, <-hashed)
	})
}
