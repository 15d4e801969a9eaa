package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// Members must get the same hash whether they list the changes to include, or those to leave out. The store has enough
// keys for many leaves, which are packed, and come from checkpoints that are older than the last compaction.
func TestBothFiltersGiveTheSameHash(t *testing.T) {
	first, _ := longrun.Seed(t)
	for seed := first; seed < first+4; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { compareFilters(t, seed) })
	}
}

func compareFilters(t *testing.T, seed uint64) {
	random, f := rand.New(rand.NewPCG(seed, 0)), newCheckpointed(t)
	f.cfg.SkipCompactionHash = func() bool { return seed%2 == 0 }
	f.reopen()
	key := func(n int) []byte { return fmt.Appendf(nil, "%04d", n) }
	anyRevision := func() int64 {
		floor := max(f.CompactRevision(), 1)
		return floor + random.Int64N(f.Revision()-floor+1)
	}
	for step := range 100 {
		first, keys := random.IntN(2000), 1<<random.IntN(10)
		switch n := random.IntN(20); {
		case n < 8:
			f.write(func(w *WriteTxn) {
				for i := range keys {
					w.Put(key(first+i), []byte{byte(step)}, 0)
				}
			})
		case n < 11:
			f.write(func(w *WriteTxn) { w.DeleteRange(key(first), key(first+keys)) })
		case n < 12:
			f.write(func(w *WriteTxn) { w.DeleteRange(key(0), key(9999)) })
		case n < 15:
			if err := f.compact(anyRevision()); err != ErrCompacted {
				must(t, err)
			}
		case n < 16:
			for range 2 { // the first call only finds the unused leaves
				must(t, f.index.Pack(func(int) error { return nil }))
			}
		case n < 18:
			must(t, f.checkpoint())
		default:
			f.reopen()
		}
		rev := anyRevision()
		got, err := f.ReadHashKV(t.Context(), rev)
		must(t, err)
		finished := f.finished.Swap(-1)
		want, err := f.ReadHashKV(t.Context(), rev)
		must(t, err)
		if f.finished.Store(finished); got != want || finished != f.CompactRevision() {
			t.Fatalf("step %d: got %+v, want %+v; the compaction at %d has finished", step, got, want, finished)
		}
	}
}
