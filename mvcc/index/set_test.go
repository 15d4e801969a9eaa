package index

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// sorted returns the revisions of k in ascending order.
func sorted(k *Kept) []revision.Revision {
	k.Sort()
	all := slices.Clone(k.Revisions.others)
	for number, b := range k.Revisions.blocks {
		for low := range 1 << blockBits {
			if b.has(uint16(low)) {
				all = append(all, revision.Revision{Main: number<<blockBits + int64(low)})
			}
		}
	}
	slices.SortFunc(all, revision.Revision.Compare)
	return all
}

// TestSet compares sets with a map, for revisions that are close to each other and for some that are far apart.
func TestSet(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for _, apart := range []int64{1, 2, 30, 100_000} {
		var s Set
		want := map[revision.Revision]bool{}
		var asked []revision.Revision
		for range 200_000 {
			rev := revision.Revision{Main: random.Int64N(200_000 * apart), Sub: max(0, random.Int64N(40)-37)}
			asked = append(asked, rev)
			if random.IntN(2) == 0 && !want[rev] {
				want[rev] = true
				s.add(rev)
			}
		}
		s.sort()
		if s.Len() != len(want) {
			t.Errorf("%d revisions, want %d", s.Len(), len(want))
		}
		slices.SortFunc(asked, revision.Revision.Compare)
		of := map[int64]int{}
		for rev := range want {
			of[rev.Main]++
		}
		var next revision.Revision
		for _, rev := range slices.SortedFunc(maps.Keys(want), revision.Revision.Compare) {
			if rev == (revision.Revision{}) {
				continue
			}
			if next, _ = s.Next(next); next != rev {
				t.Fatalf("revisions %d apart: Next returned %v, want %v", apart, next, rev)
			}
		}
		var c Cursor
		for i, rev := range asked {
			if s.Contains(rev, &c) != want[rev] {
				t.Fatalf("revisions %d apart: Contains(%v) = %v, want %v", apart, rev, !want[rev], want[rev])
			}
			if i%100 == 0 && s.Of(rev.Main) != of[rev.Main] {
				t.Fatalf("revisions %d apart: %d in the set for main revision %d, want %d", apart, s.Of(rev.Main), rev.Main, of[rev.Main])
			}
		}
	}
}

// TestSetIsSmall checks that a Set takes little memory for each revision. Compactions, hashes and surveys build a Set
// with one revision for each key of the store.
func TestSetIsSmall(t *testing.T) {
	for apart, most := range map[int64]int{1: 1, 10: 2, 100: 4} {
		const revisions = 1_000_000
		var s Set
		for i := range int64(revisions) {
			s.add(revision.Revision{Main: i * 7_368_787 % revisions * apart})
		}
		bytes := cap(s.others) * int(unsafe.Sizeof(revision.Revision{}))
		for _, b := range s.blocks {
			if bytes += 2 * cap(b.few); b.many != nil {
				bytes += int(unsafe.Sizeof(*b.many))
			}
		}
		if bytes > most*revisions {
			t.Errorf("%d bytes for %d revisions that are %d apart", bytes, revisions, apart)
		}
	}
}
