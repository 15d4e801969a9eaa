package mvcc

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
)

// TestAccount keeps every third write. The account must know the parts of the file after a restart, and predict its
// size before and after the compaction.
func TestAccount(t *testing.T) {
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
				if math.Abs(float64(got-want)) > float64(want)/10 {
					t.Errorf("%s: %d bytes, want about %d", name, got, want)
				}
			}
			before := f.Account(t.Context())
			near("the history", before.History, 6_000_000)
			near("the data and the history", before.Data+before.History, 9_000_000)
			near("the gain of half a compaction", before.Packed(f.Revision()/2), before.Packed(0)*2/3)
			if most := before.MostHistory(func(key []byte) int { return bytes.IndexByte(key, '/') }); most != "beat" {
				t.Errorf("most of the history is said to be of %q", most)
			}
			must(t, f.compact(f.Revision()))
			compacted := f.Account(t.Context())
			result, err := f.backend.Defrag(t.Context(), backend.DefragOptions{})
			must(t, err)
			near("the prediction", compacted.Packed(0), result.SizeAfter)
			near("the gain of both steps", before.File-before.Packed(f.Revision()), before.File-result.SizeAfter)
			if a := compacted; a.History > 0 || a.Data+a.Unused+a.Free != a.File {
				t.Errorf("after the compaction: %+v", a)
			}
		})
	}
}
