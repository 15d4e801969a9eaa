package index

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// HeadBytes is the part of a change that counts for Size.Heads. It is the usual size of a page.
const HeadBytes = 4096

// Size is the space that some changes take in the database.
type Size struct {
	Bytes int64
	// Heads counts at most one page of each change. The unused space in a file grows with this figure, and not with
	// Bytes, because a large value fills all of its pages but the last.
	Heads int64
}

// SizeOf returns the Size of a single change.
func SizeOf(bytes int) Size { return Size{int64(bytes), int64(min(bytes, HeadBytes))} }

// Plus returns the sum of two sizes.
func (s Size) Plus(other Size) Size { return Size{s.Bytes + other.Bytes, s.Heads + other.Heads} }

// Minus returns the difference of two sizes.
func (s Size) Minus(other Size) Size { return Size{s.Bytes - other.Bytes, s.Heads - other.Heads} }

func (c change) size() Size { return SizeOf(int(c.bytes)) }

// ledger adds up the sizes of all changes in the index. It books each change of the history under the lowest revision
// at which a compaction removes it. After
//
//	put a      // revision 2, 100 bytes
//	put a      // revision 5, 300 bytes
//	delete a   // revision 7,  40 bytes
//
// there is no data, and the history has 100 bytes under revision 5, 300 under 7, and 40 under 8. A compaction at
// revision 7 therefore frees 400 bytes. Index.mu guards the ledger.
//
// Invariant: history is the sum of all blocks.
type ledger struct {
	data, history Size
	blocks        map[int64]*ledgerBlock // by revision / blockRevisions
	tombstones    int64                  // see Index.TombstoneBytes
}

// ledgerBlock has the bookings of blockRevisions consecutive revisions, in any order. A booking takes about five bytes:
//
//	revision within the block, uvarint | Size.Bytes, varint | Size.Bytes - Size.Heads, varint
type ledgerBlock struct {
	sum      Size
	bookings []byte
}

const (
	blockRevisions = 1024
	// A block whose bookings exceed longBlockBytes is rewritten with one booking for each revision.
	longBlockBytes = 32 << 10
)

func newLedger() *ledger { return &ledger{blocks: map[int64]*ledgerBlock{}} }

// book adds to the history that a compaction at revision main removes. A negative size cancels a booking.
func (l *ledger) book(main int64, size Size) {
	b := l.blocks[main/blockRevisions]
	if b == nil {
		b = &ledgerBlock{}
		l.blocks[main/blockRevisions] = b
	}
	l.history = l.history.Plus(size)
	b.add(main%blockRevisions, size)
	if len(b.bookings) > longBlockBytes {
		b.keepFrom(0)
	}
}

// changed books the newest change of a key. before is the previous one, or zero if there is none.
func (l *ledger) changed(keyBytes int, before, newest change) {
	switch {
	case before == change{}:
	case !before.deletion():
		l.data = l.data.Minus(before.size())
		l.tombstones -= reserve.Tombstone(keyBytes)
		l.book(newest.main, before.size())
	case before.main == newest.main: // a compaction keeps a tombstone only if it is the last change of its revision
		l.book(before.main+1, Size{}.Minus(before.size()))
		l.book(before.main, before.size())
	}
	if newest.deletion() {
		l.book(newest.main+1, newest.size())
	} else {
		l.data = l.data.Plus(newest.size())
		l.tombstones += reserve.Tombstone(keyBytes)
	}
}

// freedAt returns the size of the changes that a compaction at revision main removes.
func (l *ledger) freedAt(main int64) (freed Size) {
	for number, b := range l.blocks {
		switch {
		case number < main/blockRevisions:
			freed = freed.Plus(b.sum)
		case number == main/blockRevisions:
			b.each(func(offset int64, size Size) {
				if offset <= main%blockRevisions {
					freed = freed.Plus(size)
				}
			})
		}
	}
	return freed
}

// compact removes the bookings up to revision main, and returns their sum.
func (l *ledger) compact(main int64) Size {
	freed := l.freedAt(main)
	l.history = l.history.Minus(freed)
	for number, b := range l.blocks {
		switch {
		case number < main/blockRevisions:
			delete(l.blocks, number)
		case number == main/blockRevisions:
			b.keepFrom(main%blockRevisions + 1)
		}
	}
	return freed
}

func (b *ledgerBlock) add(offset int64, size Size) {
	b.sum = b.sum.Plus(size)
	b.bookings = binary.AppendUvarint(b.bookings, uint64(offset))
	b.bookings = binary.AppendVarint(b.bookings, size.Bytes)
	b.bookings = binary.AppendVarint(b.bookings, size.Bytes-size.Heads)
}

func (b *ledgerBlock) each(fn func(offset int64, size Size)) {
	for d := (decoder{data: b.bookings}); len(d.data) > 0; {
		offset := int64(d.uvarint())
		bytes := d.varint()
		fn(offset, Size{Bytes: bytes, Heads: bytes - d.varint()})
	}
}

// keepFrom drops the bookings below an offset, and merges the others into one for each revision.
func (b *ledgerBlock) keepFrom(first int64) {
	var sums [blockRevisions]Size
	b.each(func(offset int64, size Size) { sums[offset] = sums[offset].Plus(size) })
	*b = ledgerBlock{}
	for offset := first; offset < blockRevisions; offset++ {
		if sums[offset] != (Size{}) {
			b.add(offset, sums[offset])
		}
	}
}

// Sizes returns the size of the current values, and that of all other changes. freed is the part of the history that a
// compaction at revision main would remove.
func (x *Index) Sizes(main int64) (data, history, freed Size) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.ledger.data, x.ledger.history, x.ledger.freedAt(main)
}

// TombstoneBytes returns the most that the deletion of all keys adds to the database.
func (x *Index) TombstoneBytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.ledger.tombstones
}

// Recount computes the results of Sizes and TombstoneBytes from the keys. Call it once after Build, or after Load and
// Follow, before any other use of the index.
func (x *Index) Recount() {
	x.ledger = newLedger()
	x.tree.ascend("", false, func(it item) bool {
		var before change
		for _, c := range it.entry.history() {
			x.ledger.changed(len(it.key), before, c)
			before = c
		}
		x.ledger.changed(len(it.key), before, it.entry.last())
		return true
	})
}

// MostHistory returns the prefix whose keys have the most history, and the size of this history in bytes. cut returns
// the length of a key's prefix, or 0 for the whole key. MostHistory visits all keys.
func (x *Index) MostHistory(cut func(key []byte) int) (most string, mostBytes int64) {
	var prefix string // the keys are sorted, so those with the same prefix are neighbours
	var bytes int64
	for span := (Span{unbounded: true}); !span.Done(); {
		x.visit(&span, false, func(it item) bool {
			if it.entry.tidyUntil() == math.MaxInt64 {
				return true
			}
			own := it.key
			if n := cut([]byte(own)); n > 0 {
				own = own[:n]
			}
			if own != prefix {
				prefix, bytes = strings.Clone(own), 0
			}
			if bytes += it.entry.historyBytes(); bytes > mostBytes {
				most, mostBytes = prefix, bytes
			}
			return true
		})
	}
	return most, mostBytes
}

// historyBytes returns the size of all changes except the current value.
func (e *entry) historyBytes() (bytes int64) {
	for _, c := range e.history() {
		bytes += int64(c.bytes)
	}
	if e.deleted() {
		bytes += int64(e.newest.bytes)
	}
	return bytes
}
