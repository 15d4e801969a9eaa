package index

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// mostPackedChanges is the maximum number of older changes in a leaf that gets packed. It limits the time for unpacking
// the leaf to less than a millisecond.
const mostPackedChanges = 50_000

// item is a key with its history. The key is stored next to the pointer, so that a search reads only the leaf itself.
type item struct {
	key   string
	entry *entry
}

// leaf holds neighbouring keys in ascending order. A leaf is packed after loading, and when no request has used it for
// a while; it then takes a tenth of the memory. The next request that needs one of its keys unpacks it.
type leaf struct {
	// packed contains the keys while the leaf is packed. Otherwise it is nil, and items contains them. A goroutine may
	// change packed only while it holds leaf.unpacking, or Index.mu exclusively.
	packed    atomic.Pointer[packedLeaf]
	unpacking sync.Mutex
	items     []item
	tags      []byte      // tags[i] is tagOf(items[i].key); see get
	used      atomic.Bool // whether a request has used the leaf since the last call of Index.Pack

	// tidyUntil is a revision below which no compaction changes the leaf, so that Index.Drop can skip it. It may be
	// lower than necessary. Index.mu guards it.
	tidyUntil int64

	living living // cached number of existing keys; see count.go
}

// open returns the keys of the leaf for a request, and marks the leaf as used. Several readers may call it at the same
// time.
func (l *leaf) open() []item {
	// Set the flag only once. If every read wrote to it, the reads on all processors would slow each other down.
	if !l.used.Load() {
		l.used.Store(true)
	}
	return l.unpacked()
}

// unpacked is like open, but does not mark the leaf as used. It is for background work.
func (l *leaf) unpacked() []item {
	if l.packed.Load() != nil {
		l.unpack()
	}
	return l.items
}

// pack packs the keys, unless the leaf is empty, or has so many changes that unpacking would delay a request. The
// caller must hold Index.mu exclusively.
func (l *leaf) pack() {
	changes, newest := 0, int64(0)
	l.tidyUntil = math.MaxInt64
	for _, it := range l.items {
		l.note(it.entry)
		changes += len(it.entry.history())
		newest = max(newest, it.entry.newest.main)
	}
	if len(l.items) == 0 || changes > mostPackedChanges {
		return
	}
	p := pack(l.items)
	p.newest = newest
	l.items, l.tags = nil, nil
	l.packed.Store(p)
}

func (l *leaf) unpack() {
	l.unpacking.Lock()
	defer l.unpacking.Unlock()
	if p := l.packed.Load(); p != nil {
		l.setItems(p.unpack())
		l.packed.Store(nil)
	}
}

// note lowers tidyUntil as far as an entry of the leaf requires.
func (l *leaf) note(e *entry) { l.tidyUntil = min(l.tidyUntil, e.tidyUntil()) }

// setItems replaces the keys of the leaf.
func (l *leaf) setItems(items []item) {
	l.items, l.tags = items, make([]byte, len(items), cap(items))
	for i, it := range items {
		l.tags[i] = tagOf(it.key)
	}
}

var tagSeed = maphash.MakeSeed()

// tagOf returns one byte of the key's hash.
func tagOf(key string) byte { return byte(maphash.String(tagSeed, key)) }

// get returns the item of a key. ok is false if the key is unknown.
//
// A binary search would compare eight keys, each at another place in memory, and most of its time would be cache misses. The tags of
// a full leaf fit into two cache lines, and usually only one key has the right tag. BenchmarkRange/one in package mvcc
// shows the gain.
func (l *leaf) get(key string) (it item, ok bool) {
	items, tag := l.open(), tagOf(key)
	for i := 0; ; i++ {
		skipped := bytes.IndexByte(l.tags[i:], tag)
		if skipped < 0 {
			return item{}, false
		}
		if i += skipped; items[i].key == key {
			return items[i], true
		}
	}
}

// read calls fn for the keys at or above key, until fn returns false. It does not unpack the leaf. In a packed leaf,
// the argument of fn and everything it points to are valid only during the call.
func (l *leaf) read(key string, fn func(item) bool) bool {
	if p := l.packed.Load(); p != nil {
		r := p.read()
		for r.next() {
			if it := (item{alias(r.key), &r.entry}); it.key >= key && !fn(it) {
				return false
			}
		}
		return true
	}
	first := search(l.items, key)
	for _, it := range l.items[first:] {
		if !fn(it) {
			return false
		}
	}
	return true
}

// appendPacked appends the packed form of the keys at or above key, preceded by its length, and returns their number.
//
// appendPacked also raises *newest to the highest main revision in the leaf. If the leaf is still packed as it was
// loaded from a checkpoint, *newest does not change, because the database is known to have all changes of this leaf.
func (l *leaf) appendPacked(dst []byte, key string, newest *int64) (_ []byte, keys int) {
	from := len(dst)
	dst = binary.LittleEndian.AppendUint32(dst, 0)
	if p := l.packed.Load(); p != nil && p.first >= key {
		dst, keys = append(dst, p.data...), p.keys
		*newest = max(*newest, p.newest)
	} else {
		items := l.unpacked()
		first := search(items, key)
		if keys = len(items) - first; keys == 0 {
			return dst[:from], 0
		}
		for _, it := range items[first:] {
			*newest = max(*newest, it.entry.newest.main)
		}
		dst = appendPacked(dst, items[first:])
	}
	binary.LittleEndian.PutUint32(dst[from:], uint32(len(dst)-from-packedLengthBytes))
	return dst, keys
}

// insert inserts an item at position i. The leaf must be unpacked and have room for it.
func (l *leaf) insert(i int, it item) {
	if len(l.items) == cap(l.items) {
		larger := make([]item, len(l.items), min(leafItems, 2*len(l.items)+4))
		copy(larger, l.items)
		l.items = larger
	}
	l.items, l.tags = slices.Insert(l.items, i, it), slices.Insert(l.tags, i, tagOf(it.key))
}

// truncate drops the item at position i and all later ones.
func (l *leaf) truncate(i int) {
	clear(l.items[i:])
	l.items, l.tags = l.items[:i], l.tags[:i]
}

// search returns the position of a key, or the position at which to insert it if it is missing.
func search(items []item, key string) int {
	low, high := 0, len(items)
	for low < high {
		middle := int(uint(low+high) / 2)
		if items[middle].key < key {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}
