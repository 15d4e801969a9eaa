package mvcc

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// checkAccount compares the account with the changes in the database, unless a compaction is deleting some of them.
func (f *fixture) checkAccount() {
	f.t.Helper()
	if f.Compacting() || f.edited {
		return
	}
	view := f.backend.View()
	defer view.Close()
	var data, history int64
	freedBy := map[int64]int64{}
	last := map[string]Stored{}
	retire := func(c Stored, next revision.Revision) {
		bytes := int64(backend.PairBytes(0, int(c.Bytes)))
		if by := index.RemovedBy(c.Rev, c.Deletion, next); by > 0 {
			history += bytes
			freedBy[by] += bytes
		} else {
			data += bytes
		}
	}
	err := view.Scan(nil, nil, func(k, v []byte) error {
		c, err := ParseStored(k, v)
		if err != nil || c.Key == nil {
			return err
		}
		if before, ok := last[string(c.Key)]; ok {
			retire(before, c.Rev)
		}
		last[string(c.Key)] = c
		return nil
	})
	if err != nil { // some tests damage the database
		return
	}
	var tombstones int64
	for key, c := range last {
		retire(c, revision.Revision{})
		if !c.Deletion {
			tombstones += reserve.Tombstone(len(key))
		}
	}
	if got := f.TombstoneBytes(); got != tombstones {
		f.t.Errorf("%d bytes are reserved for tombstones, want %d", got, tombstones)
	}
	a := f.Account(context.Background())
	if a.Data-f.backend.StateBytes() != data || a.History != history {
		f.t.Errorf("the account is %+v, but there are %d bytes of data and %d of history", a, data, history)
	}
	for _, rev := range []int64{f.Revision() / 2, f.Revision() - 1, f.Revision(), f.Revision() + 1} {
		var want int64
		for by, bytes := range freedBy {
			if by <= rev {
				want += bytes
			}
		}
		if _, _, freed := a.index.Sizes(rev); freed.Bytes != want {
			f.t.Errorf("a compaction at %d is said to free %d bytes, want %d", rev, freed.Bytes, want)
		}
	}
}

// The account must be exact after any changes, compactions and restarts, with and without a checkpoint of the index.
func TestAccountIsExact(t *testing.T) {
	rounds := 8
	if testing.Short() || virtual.RaceDetector {
		rounds = 2
	}
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 1))
		cfg := Config{SkipCompactionHash: func() bool { return seed%2 == 0 }}
		if seed >= 2 {
			cfg.Checkpoints = Checkpoints{Path: t.TempDir() + "/index", LeastChanges: 1}
		}
		f := newFixture(t, cfg)
		for range rounds {
			for range 300 {
				f.write(func(w *WriteTxn) {
					for range 1 + rng.IntN(20) { // a transaction may change a key several times
						key := fmt.Appendf(nil, "k%d", rng.IntN(200))
						if rng.IntN(4) == 0 {
							w.DeleteRange(key, nil)
						} else {
							w.Put(key, make([]byte, rng.IntN(2)*rng.IntN(300)), rng.Int64N(2))
						}
					}
				})
			}
			f.checkAccount()
			if rng.IntN(2) == 0 {
				must(t, f.compact(f.Revision()-rng.Int64N(3)*rng.Int64N(100)))
			} else {
				f.reopen()
			}
			f.checkAccount()
		}
	}
}

// The space that is reserved for tombstones is enough for keys of any length, and not much more than that.
func TestTombstonesFit(t *testing.T) {
	for _, lengths := range [][]int{
		{8}, {80}, {600}, {900}, {1250}, {2010}, {4100}, {20_000}, {8, 3700}, {8, 8, 1900},
	} {
		f := newFixture(t, Config{})
		f.write(func(w *WriteTxn) {
			for i := 0; f.TombstoneBytes() < 1<<20; i++ {
				key := fmt.Appendf(nil, "%08d", i)
				w.Put(append(key, make([]byte, lengths[i%len(lengths)]-len(key))...), nil, 0)
			}
		})
		f.reopen()
		reserved, before := f.TombstoneBytes(), f.backend.Sizes().Live()
		f.write(func(w *WriteTxn) { w.DeleteRange([]byte("0"), []byte("1")) })
		f.reopen()
		taken := f.backend.Sizes().Live() - before
		if taken > reserved || taken < reserved/3 || f.TombstoneBytes() != 0 {
			t.Errorf("keys of %v bytes: %d bytes were reserved, and %d taken", lengths, reserved, taken)
		}
	}
}

// TestAccount keeps every third write. The account must predict the size of the file before and after the compaction,
// also if the file is too large for a sample to read all of it.
func TestAccount(t *testing.T) {
	if testing.Short() || virtual.RaceDetector {
		t.Skip("is slow")
	}
	for _, size := range []int{200, 600, 2100, 4100, 100_000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			f := newFixture(t, Config{})
			for i := range 9_000_000 / (size + 60) {
				key := "beat/1"
				if i%3 == 0 {
					key = fmt.Sprint("kept/", i)
				}
				f.put(key, string(make([]byte, size)))
			}
			f.reopen()
			near := func(name string, got, want int64) {
				if math.Abs(float64(got-want)) > float64(want)/20 {
					t.Errorf("%s: %d bytes, want about %d", name, got, want)
				}
			}
			before := f.Account(t.Context())
			predicted := before.Packed(f.Revision())
			near("the gain of half a compaction", before.Packed(f.Revision()/2), before.Packed(0)*2/3)
			if most := before.MostHistory(func(key []byte) int { return bytes.IndexByte(key, '/') }); most != "beat" {
				t.Errorf("most of the history is said to be of %q", most)
			}
			must(t, f.compact(f.Revision()))
			compacted := f.Account(t.Context())
			again := compacted.Packed(0)
			result, err := f.backend.Defrag(t.Context(), backend.DefragOptions{})
			must(t, err)
			near("the prediction before the compaction", predicted, result.SizeAfter)
			near("the prediction after it", again, result.SizeAfter)
			if a := compacted; a.History > 0 || a.Data+a.Unused+a.Free != a.File {
				t.Errorf("after the compaction: %+v", a)
			}
		})
	}
}
