package checksums

import (
	"encoding/binary"
	"math/bits"
	"sort"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

const (
	blockEntries = 1024 // the most entries in a block
	entryBytes   = 5
	placeBits    = 16
)

// block contains consecutive entries. Each is a place of 16 bits and a checksum of 24, both little endian. The place is
// the distance from the first revision: that of the main revisions in the high bits, and the sub revision in the low
// ones. In the first main revision, sub revisions count from that of the first entry.
type block struct {
	first   revision.Revision
	subBits uint8
	data    []byte
}

// distance returns the two parts of the place of a revision, which must not be below the first one.
func (b *block) distance(rev revision.Revision) (main, sub uint64) {
	if rev.Main == b.first.Main {
		return 0, uint64(rev.Sub - b.first.Sub)
	}
	return uint64(rev.Main - b.first.Main), uint64(rev.Sub)
}

// appendPacked appends as many blocks as the entries need.
func appendPacked(blocks []block, entries []Entry) []block {
	for len(entries) > 0 {
		b, n := block{first: entries[0].rev}, 0
		for ; n < min(len(entries), blockEntries); n++ {
			main, sub := b.distance(entries[n].rev)
			subBits := max(int(b.subBits), bits.Len64(sub))
			if bits.Len64(main)+subBits > placeBits {
				break
			}
			b.subBits = uint8(subBits)
		}
		b.data = make([]byte, 0, n*entryBytes)
		for _, e := range entries[:n] {
			main, sub := b.distance(e.rev)
			place := main<<b.subBits | sub
			b.data = append(b.data, byte(place), byte(place>>8), byte(e.sum), byte(e.sum>>8), byte(e.sum>>16))
		}
		blocks, entries = append(blocks, b), entries[n:]
	}
	return blocks
}

func (b *block) len() int { return len(b.data) / entryBytes }

func (b *block) place(i int) uint64 { return uint64(binary.LittleEndian.Uint16(b.data[i*entryBytes:])) }

func (b *block) entry(i int) Entry {
	place := int64(b.place(i))
	rev := revision.Revision{Main: b.first.Main + place>>b.subBits, Sub: place & (1<<b.subBits - 1)}
	if rev.Main == b.first.Main {
		rev.Sub += b.first.Sub
	}
	return Entry{rev, binary.LittleEndian.Uint32(b.data[i*entryBytes+1:]) >> 8}
}

// search returns the position of the first entry at or above rev, which must not be below the first revision.
func (b *block) search(rev revision.Revision) int {
	main, sub := b.distance(rev)
	place := min(main, 1<<placeBits)<<b.subBits + min(sub, 1<<b.subBits)
	if place < uint64(b.len()) && b.place(int(place)) == place {
		return int(place) // there are no gaps up to this entry
	}
	return sort.Search(b.len(), func(i int) bool { return b.place(i) >= place })
}
