package index

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// TestCount compares Count with the number of keys that a read finds, while keys in many leaves are added, changed and
// deleted.
func TestCount(t *testing.T) {
	const seed, keys = 1, 20 * leafItems
	random := rand.New(rand.NewPCG(seed, 0))
	x, floor := New(), int64(1)
	key := func() []byte { return fmt.Appendf(nil, "%05d", random.IntN(keys)) }
	for main := int64(1); main < 4*keys; main++ {
		switch k := key(); {
		case main%(keys/2) == 0:
			floor = main - random.Int64N(100)
			if _, err := x.Compact(floor, noRest); err != nil {
				t.Fatal(err)
			}
		case random.IntN(4) == 0:
			x.Delete(string(k), revision.Revision{Main: main}, 0)
		default:
			x.Put(k, revision.Revision{Main: main}, 0, noBytes)
		}
		if main%50 != 0 {
			continue
		}
		from, end := key(), key()
		if random.IntN(3) == 0 {
			from, end = []byte{0}, []byte{0}
		}
		at := main
		if random.IntN(2) == 0 {
			at -= random.Int64N(main - floor + 1)
		}
		var found []Found
		for span := NewSpan(from, end); !span.Done(); {
			found = x.Collect(found, &span, at, keys)
		}
		if got := x.Count(NewSpan(from, end), at); got != int64(len(found)) {
			t.Fatalf("seed %d: %d keys from %q to %q at revision %d of %d, but a read finds %d", seed, got, from, end, at, main, len(found))
		}
	}
}

// A restore can raise the revision almost to the end of its range.
func TestCountAtHighRevisions(t *testing.T) {
	for _, first := range []int64{1<<55 - 2, 1 << 55, 1 << 61} {
		x := New()
		x.Put([]byte("a"), revision.Revision{Main: first}, 0, noBytes)
		x.Put([]byte("b"), revision.Revision{Main: first + 1}, 0, noBytes)
		x.Put([]byte("c"), revision.Revision{Main: first + 2}, 0, noBytes)
		for range 2 { // the second time with cached numbers
			for i := range int64(3) {
				if got := x.Count(NewSpan(nil, []byte{0}), first+i); got != i+1 {
					t.Errorf("%d keys at revision %d, want %d", got, first+i, i+1)
				}
			}
		}
	}
}

func TestCountUpTo(t *testing.T) {
	const keys = 10 * leafItems
	x, all := New(), NewSpan([]byte{0}, []byte{0})
	for i := range keys {
		x.Put(fmt.Appendf(nil, "%05d", i), revision.Revision{Main: 2, Sub: int64(i)}, 0, noBytes)
	}
	for _, limit := range []int64{0, 1, leafItems, keys, keys + 1} {
		if got := x.CountUpTo(all, 2, limit); got != min(limit, keys) {
			t.Errorf("with the limit %d, the result is %d", limit, got)
		}
		if counted := x.tree.slotOf("00700").leaf.living.Load() != 0; counted != (limit >= keys) {
			t.Errorf("with the limit %d, a leaf in the middle was counted: %t", limit, counted)
		}
	}
}

func BenchmarkCount(b *testing.B) {
	x := New()
	for i := range 1_000_000 {
		x.Put(fmt.Appendf(nil, "/registry/pods/%08d", i), revision.Revision{Main: int64(i) + 1}, 0, noBytes)
	}
	for b.Loop() {
		x.Count(NewSpan([]byte{0}, []byte{0}), 1_000_000)
	}
}
