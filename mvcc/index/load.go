package index

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

const (
	// entryBlock is the number of keys that a Loader allocates together, so that the garbage collector has fewer
	// objects to scan.
	entryBlock = 128
	// keyBlock is the number of bytes that a Loader allocates together for the names of keys, so that the garbage
	// collector has fewer objects to scan.
	keyBlock = 4096
)

// Record is one change of a key, as the database stores it. It is the input of a Loader.
type Record struct {
	Key   []byte
	Hash  uint64            // hash of Key; equal keys must have equal hashes
	Rev   revision.Revision // Sub must be below 2^31
	Bytes int               // the size of the change in the database
	// Deletion is set for a tombstone, which has no value. After a compaction, a tombstone can be the only remaining
	// change of a key.
	Deletion                bool
	Created, Version, Lease int64 // fields of the value; ignored for a deletion
}

// Loader collects the histories of some keys. Records must be added in the order of their revisions. Each Loader
// belongs to one goroutine; Build merges them.
type Loader struct {
	// byHash contains one key for each hash. From there, loaded.next leads to the other keys with the same hash. The map
	// is keyed by hash and not by key, because a map that grows rehashes its keys. Reading a million keys again and again
	// would take most of the time of a start.
	byHash map[uint64]*loaded
	blocks [][]loaded // all keys in the order of arrival; only the last block has room
	keys   keyArena
}

// loaded is the history of a key. A key may have many older changes, which then take most of the memory. So each of
// them is packed into a few bytes, as three uvarints of package binary, oldest first:
//
//	main revision minus that of the previous change
//	sub<<1, plus 1 for a deletion
//	size in the database
type loaded struct {
	key                     string
	next                    *loaded // next key with the same hash
	newest                  change
	created, version, lease int64
	older                   []byte
	last                    int64 // main revision of the last change in older
}

// NewLoader returns an empty loader.
func NewLoader() *Loader { return &Loader{byHash: make(map[uint64]*loaded)} }

// Add adds a record. It does not retain the key.
func (l *Loader) Add(r *Record) {
	k := l.entry(r)
	if c := k.newest; c != (change{}) {
		k.older = binary.AppendUvarint(k.older, uint64(c.main-k.last))
		k.older = binary.AppendUvarint(k.older, uint64(c.subDeletion))
		k.older = binary.AppendUvarint(k.older, uint64(c.bytes))
		k.last = c.main
	}
	k.newest = makeChange(r.Rev, r.Deletion)
	k.newest.bytes = uint32(r.Bytes)
	k.created, k.version, k.lease = r.Created, r.Version, r.Lease
	if r.Deletion {
		k.created, k.version, k.lease = 0, 0, 0
	}
}

// appendOlder appends the older changes to dst.
func (k *loaded) appendOlder(dst []change) []change {
	main := int64(0)
	for d := (decoder{data: k.older}); len(d.data) > 0; {
		main += int64(d.uvarint())
		dst = append(dst, change{main: main, subDeletion: uint32(d.uvarint()), bytes: uint32(d.uvarint())})
	}
	return dst
}

// entry returns the history of the record's key, and adds an empty one for a new key.
func (l *Loader) entry(r *Record) *loaded {
	first := l.byHash[r.Hash]
	for e := first; e != nil; e = e.next {
		if e.key == string(r.Key) {
			return e
		}
	}
	last := len(l.blocks) - 1
	if last < 0 || len(l.blocks[last]) == entryBlock {
		l.blocks = append(l.blocks, make([]loaded, 0, entryBlock))
		last++
	}
	l.blocks[last] = append(l.blocks[last], loaded{key: l.keys.copy(alias(r.Key)), next: first})
	e := &l.blocks[last][len(l.blocks[last])-1]
	l.byHash[r.Hash] = e
	return e
}

// keyArena stores many keys in few allocations.
type keyArena struct{ block []byte }

func (a *keyArena) copy(key string) string {
	if cap(a.block)-len(a.block) < len(key) {
		a.block = make([]byte, 0, max(keyBlock, len(key)))
	}
	from := len(a.block)
	a.block = append(a.block, key...)
	return alias(a.block[from:])
}

// sorted returns the keys in ascending order.
func (l *Loader) sorted() []ranked {
	all := make([]ranked, 0, len(l.blocks)*entryBlock)
	for _, block := range l.blocks {
		for i := range block {
			all = append(all, ranked{loaded: &block[i]})
		}
	}
	l.byHash, l.blocks = nil, nil
	rank(all, 0)
	return all
}

// ranked is a key that is being sorted. It has a copy of the eight bytes that are compared next, because fetching them
// from the key takes longer than comparing them.
type ranked struct {
	word uint64
	// left is how many bytes of the key are still to be compared, including those in word. 9 means 9 or more.
	left int
	*loaded
}

// rankedBytes is the length of the prefix that is compared in words of eight bytes.
const rankedBytes = 128

// rank sorts keys. They must all start with the same bytes, and depth is the number of these bytes.
func rank(keys []ranked, depth int) {
	if depth >= rankedBytes {
		slices.SortFunc(keys, func(a, b ranked) int { return strings.Compare(a.key[depth:], b.key[depth:]) })
		return
	}
	for i := range keys {
		k := &keys[i]
		var word [8]byte
		copy(word[:], k.key[depth:])
		k.word, k.left = binary.BigEndian.Uint64(word[:]), min(len(k.key)-depth, 9)
	}
	slices.SortFunc(keys, compareRanked)
	for len(keys) > 0 {
		same := 1
		for same < len(keys) && compareRanked(keys[0], keys[same]) == 0 {
			same++
		}
		if same > 1 {
			rank(keys[:same], depth+8)
		}
		keys = keys[same:]
	}
}

// compareRanked compares the next eight bytes of two keys. A shorter key is padded with zero bytes, and comes before a
// longer one that really has these zero bytes.
func compareRanked(a, b ranked) int {
	if a.word != b.word {
		return cmp.Compare(a.word, b.word)
	}
	return cmp.Compare(a.left, b.left)
}

// Build merges the keys of the loaders into an index. A key may be in only one loader. The loaders must not be used
// afterwards.
func Build(loaders ...*Loader) *Index {
	parts := make([][]ranked, len(loaders))
	var sorting sync.WaitGroup
	for i, l := range loaders {
		sorting.Go(func() { parts[i] = l.sorted() })
	}
	sorting.Wait()
	tree := newBuilder()
	for {
		first := -1
		for i, part := range parts {
			if len(part) > 0 && (first < 0 || part[0].key < parts[first][0].key) {
				first = i
			}
		}
		if first < 0 {
			return indexOf(tree.build())
		}
		tree.add(parts[first][0].loaded)
		parts[first] = parts[first][1:]
	}
}
