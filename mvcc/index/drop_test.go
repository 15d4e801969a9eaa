package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

func withoutPause(int) error { return nil }

// TestDropAgreesWithCompact makes the same random changes in two indexes, whose leaves split, merge and are packed.
// Drop must list exactly the changes that Compact does not keep.
func TestDropAgreesWithCompact(t *testing.T) {
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 7))
		dropping, compacting := New(), New()
		var stored []revision.Revision
		main, floor := int64(1), int64(1)
		for range 100 {
			first, deleting := random.IntN(2000), random.IntN(3) == 0
			for i := range 1 << random.IntN(9) {
				main++
				key, rev := fmt.Sprintf("%04d", first+i), revision.Revision{Main: main, Sub: random.Int64N(2)}
				changed := true
				for _, x := range []*Index{dropping, compacting} {
					if deleting {
						_, changed = x.Delete(key, rev, 0)
					} else {
						x.Put([]byte(key), rev, 0, noBytes)
					}
				}
				if changed {
					stored = append(stored, rev)
				}
			}
			if random.IntN(8) == 0 {
				_ = dropping.Pack(withoutPause)
			}
			floor += 1 + random.Int64N(main-floor)
			dropped, _ := dropping.Drop(floor, withoutPause)
			kept, _ := compacting.Compact(floor, withoutPause)
			dropped.Sort()
			kept.Sort()
			var got, want []revision.Revision
			var cursor Cursor
			stored = slices.DeleteFunc(stored, func(rev revision.Revision) bool {
				goes := rev.Main <= floor && !kept.Revisions.Contains(rev, &cursor)
				if goes {
					want = append(want, rev)
				}
				return goes
			})
			for rev, ok := dropped.Revisions.Next(revision.Revision{}); ok; rev, ok = dropped.Revisions.Next(rev) {
				got = append(got, rev)
			}
			if !slices.Equal(got, want) || dropped.Keys != kept.Keys {
				t.Fatalf("seed %d, compaction at %d: dropped %v and left %d keys, want %v and %d",
					seed, floor, got, dropped.Keys, want, kept.Keys)
			}
		}
	}
}

// TestDropSkipsLeaves checks that Drop does not visit the keys of leaves in which nothing changes.
func TestDropSkipsLeaves(t *testing.T) {
	const keys = 20_000
	x := New()
	for i := range int64(keys + 10) {
		x.Put(fmt.Appendf(nil, "%05d", i%keys), revision.Revision{Main: i + 1}, 0, noBytes)
	}
	visits := 0
	dropped, _ := x.Drop(keys+10, func(keys int) error { visits += keys; return nil })
	if dropped.Revisions.Len() != 10 || visits > keys/50 {
		t.Errorf("dropped %d of 10 changes with %d visits", dropped.Revisions.Len(), visits)
	}
}
