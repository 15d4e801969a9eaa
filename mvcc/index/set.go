package index

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// Set is a set of revisions. Nearly all revisions have Sub 0, and take about two bytes or less.
type Set struct {
	blocks  map[int64]*block    // revisions with Sub 0, grouped by Main>>blockBits
	others  []revision.Revision // revisions with other Subs, in ascending order after sort
	count   int
	numbers []int64 // the keys of blocks in ascending order; set by sort
}

// block holds the low bits of main revisions, in a list or, if there are many, in a bitmap. The list is in ascending
// order after Set.sort.
type block struct {
	few  []uint16
	many *[1 << blockBits / 64]uint64
}

const (
	blockBits = 16
	// fewest is the number of revisions at which a list takes as much memory as a bitmap.
	fewest = 1 << blockBits / 16
)

func (s *Set) add(rev revision.Revision) {
	s.count++
	if rev.Sub != 0 {
		s.others = append(s.others, rev)
		return
	}
	b := s.blocks[rev.Main>>blockBits]
	if b == nil {
		if s.blocks == nil {
			s.blocks = make(map[int64]*block)
		}
		b = &block{}
		s.blocks[rev.Main>>blockBits] = b
	}
	low := uint16(rev.Main)
	if b.many == nil {
		if b.few = append(b.few, low); len(b.few) < fewest {
			return
		}
		b.many = new([1 << blockBits / 64]uint64)
		for _, low := range b.few {
			b.many[low/64] |= 1 << (low % 64)
		}
		b.few = nil
	}
	b.many[low/64] |= 1 << (low % 64)
}

// Len returns the number of revisions.
func (s *Set) Len() int { return s.count }

// sort prepares the set for Contains, Next and Of. It must be called after the last add.
func (s *Set) sort() {
	for _, b := range s.blocks {
		slices.Sort(b.few)
	}
	s.numbers = slices.Sorted(maps.Keys(s.blocks))
	slices.SortFunc(s.others, revision.Revision.Compare)
}

// Cursor speeds up calls of Contains in ascending order. The zero value is ready for use.
// BenchmarkCompactFew in package mvcc shows the gain.
type Cursor struct {
	number int64
	block  *block // nil if the set has no such block
	known  bool   // number and block are valid
	other  int
}

// Contains reports whether rev is in the set, which must be sorted. If several calls use the same cursor, their
// revisions must be in ascending order.
func (s *Set) Contains(rev revision.Revision, c *Cursor) bool {
	if rev.Sub != 0 {
		for c.other < len(s.others) && rev.GreaterThan(s.others[c.other]) {
			c.other++
		}
		return c.other < len(s.others) && s.others[c.other] == rev
	}
	if number := rev.Main >> blockBits; !c.known || number != c.number {
		c.number, c.block, c.known = number, s.blocks[number], true
	}
	return c.block != nil && c.block.has(uint16(rev.Main))
}

func (b *block) has(low uint16) bool {
	if b.many != nil {
		return b.many[low/64]>>(low%64)&1 != 0
	}
	_, found := slices.BinarySearch(b.few, low)
	return found
}

// Next returns the lowest revision in the set that is above rev. The set must be sorted. ok is false if there is none.
func (s *Set) Next(rev revision.Revision) (next revision.Revision, ok bool) {
	next.Main = math.MaxInt64
	rev.Sub++
	if i, _ := slices.BinarySearchFunc(s.others, rev, revision.Revision.Compare); i < len(s.others) {
		next, ok = s.others[i], true
	}
	from := rev.Main + 1
	first, _ := slices.BinarySearch(s.numbers, from>>blockBits)
	for _, number := range s.numbers[first:] {
		start := number << blockBits
		if low, found := s.blocks[number].first(uint16(max(from-start, 0))); found {
			if main := start + int64(low); main <= next.Main {
				return revision.Revision{Main: main}, true
			}
			break
		}
	}
	return next, ok
}

// first returns the lowest element that is at least from.
func (b *block) first(from uint16) (low uint16, found bool) {
	if b.many == nil {
		if i, _ := slices.BinarySearch(b.few, from); i < len(b.few) {
			return b.few[i], true
		}
		return 0, false
	}
	for at := int(from); at < 1<<blockBits; at += 64 - at%64 {
		if word := b.many[at/64] >> (at % 64); word != 0 {
			return uint16(at + bits.TrailingZeros64(word)), true
		}
	}
	return 0, false
}

// Of returns the number of revisions in the set that belong to the transaction with the given main revision.
func (s *Set) Of(main int64) int {
	before := func(rev revision.Revision, main int64) int { return cmp.Compare(rev.Main, main) }
	first, _ := slices.BinarySearchFunc(s.others, main, before)
	end, _ := slices.BinarySearchFunc(s.others, main+1, before)
	if s.Contains(revision.Revision{Main: main}, &Cursor{}) {
		return end - first + 1
	}
	return end - first
}
