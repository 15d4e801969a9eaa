package index

import (
	"math"
	"strings"

	"github.com/google/btree"
)

const (
	// leafItems is the largest number of keys in a leaf.
	leafItems = 128
	// builtItems is the number of keys that loading puts into each leaf, which leaves room for new keys.
	builtItems = 112
	// treeDegree is the degree of the btree that holds the leaves.
	treeDegree = 32
)

// tree is a sorted map from keys to their entries. Neighbouring keys share a leaf, and a btree finds the leaf of a key.
// The tree has no lock of its own: writers must hold Index.mu exclusively, and readers must hold it shared.
//
// Invariants: the first leaf starts at "". A key belongs to the last leaf that starts at or below it. Only the first
// leaf may be empty.
type tree struct {
	leaves *btree.BTreeG[slot]
	count  int // number of keys
}

// slot is a leaf in the btree, with the lowest key that belongs to the leaf.
type slot struct {
	from string
	leaf *leaf
}

func newTree() tree {
	t := tree{leaves: btree.NewG(treeDegree, func(a, b slot) bool { return a.from < b.from })}
	t.leaves.ReplaceOrInsert(slot{leaf: &leaf{tidyUntil: math.MaxInt64}})
	return t
}

// slotOf returns the leaf to which key belongs, whether or not the key exists.
func (t *tree) slotOf(key string) (s slot) {
	t.leaves.DescendLessOrEqual(slot{from: key}, func(found slot) bool {
		s = found
		return false
	})
	return s
}

// after returns the leaf that follows s. ok is false if s is the last one.
func (t *tree) after(s slot) (next slot, ok bool) {
	t.leaves.AscendGreaterOrEqual(slot{from: s.from}, func(found slot) bool {
		next, ok = found, found.leaf != s.leaf
		return !ok
	})
	return next, ok
}

// get returns the item of a key. ok is false if the key is unknown.
func (t *tree) get(key string) (it item, ok bool) { return t.slotOf(key).leaf.get(key) }

// getOrAdd returns the entry of a key for a change at revision main. It adds an empty entry for a new key. It does not
// retain key.
func (t *tree) getOrAdd(key []byte, main int64) *entry {
	s := t.slotOf(alias(key))
	s.leaf.living.Store(0)
	if known, ok := s.leaf.get(alias(key)); ok {
		s.leaf.tidyUntil = min(s.leaf.tidyUntil, main)
		return known.entry
	}
	items := s.leaf.items
	i := search(items, alias(key))
	it := item{key: string(key), entry: new(entry)}
	t.count++
	if len(items) < leafItems {
		s.leaf.insert(i, it)
		return it.entry
	}
	upper := &leaf{tidyUntil: s.leaf.tidyUntil}
	if i == len(items) {
		// The new key is above all others, and starts a new leaf. So leaves stay full if keys arrive in ascending order. The
		// new leaf starts right after the last key of the full one. Otherwise, keys that arrive in descending order would each start a leaf.
		upper.setItems(append(make([]item, 0, leafItems), it))
		upper.tidyUntil = math.MaxInt64
		t.add(items[i-1].key+"\x00", upper)
		return it.entry
	}
	const middle = leafItems / 2
	upper.setItems(append(make([]item, 0, leafItems), items[middle:]...))
	s.leaf.truncate(middle)
	if i >= middle {
		upper.insert(i-middle, it)
	} else {
		s.leaf.insert(i, it)
	}
	t.add(upper.items[0].key, upper)
	return it.entry
}

// add adds a leaf, to which the keys at or above from belong. It does not retain from.
func (t *tree) add(from string, l *leaf) {
	t.leaves.ReplaceOrInsert(slot{from: strings.Clone(from), leaf: l})
}

// ascend calls fn for the keys at or above key, in ascending order, until fn returns false. If keep is set, ascend
// unpacks the leaves, and fn may retain its argument. Otherwise packed leaves stay packed, and the argument is valid
// only during the call.
func (t *tree) ascend(key string, keep bool, fn func(item) bool) {
	first := t.slotOf(key)
	t.leaves.AscendGreaterOrEqual(slot{from: first.from}, func(s slot) bool {
		if keep {
			s.leaf.open()
		}
		return s.leaf.read(key, fn)
	})
}

// shrunk tidies up after a leaf has lost keys. It removes an empty leaf, and merges a leaf that has few keys left into
// the previous one.
func (t *tree) shrunk(s slot) {
	if s.from == "" || len(s.leaf.items) > leafItems/4 {
		return
	}
	if len(s.leaf.items) > 0 {
		var before *leaf
		t.leaves.DescendLessOrEqual(slot{from: s.from}, func(found slot) bool {
			before = found.leaf
			return before == s.leaf
		})
		if before.packed.Load() != nil || len(before.items)+len(s.leaf.items) > builtItems {
			return
		}
		before.items, before.tags = append(before.items, s.leaf.items...), append(before.tags, s.leaf.tags...)
		before.living.Store(0)
		before.tidyUntil = min(before.tidyUntil, s.leaf.tidyUntil)
	}
	t.leaves.Delete(slot{from: s.from})
}

// builder makes a tree from keys that come in ascending order. It packs their leaves.
type builder struct {
	tree tree
	// spare is the memory for the leaf that is being built. When the leaf has been packed, the next one reuses it.
	spare *builtLeaf
	keys  int
}

type builtLeaf struct {
	items   [builtItems]item
	entries [builtItems]entry
	older   [builtItems][]change
}

func newBuilder() *builder { return &builder{tree: newTree(), spare: new(builtLeaf)} }

func (b *builder) add(k *loaded) {
	if b.keys == builtItems {
		b.endLeaf()
	}
	e := &b.spare.entries[b.keys]
	*e = entry{newest: k.newest, created: k.created, version: k.version, lease: k.lease}
	if older := &b.spare.older[b.keys]; len(k.older) > 0 {
		*older = k.appendOlder((*older)[:0])
		e.older = older
	}
	b.spare.items[b.keys] = item{k.key, e}
	b.keys++
}

func (b *builder) endLeaf() {
	if b.keys > 0 {
		l, first := &leaf{items: b.spare.items[:b.keys]}, b.spare.items[0].key
		if l.pack(); l.packed.Load() == nil {
			l.setItems(l.items)
			b.spare = new(builtLeaf)
		}
		b.addLeaf(first, l, b.keys)
	}
	b.keys = 0
}

// addLeaf adds a leaf with the given number of keys. first is the lowest of them.
func (b *builder) addLeaf(first string, l *leaf, keys int) {
	if b.tree.count == 0 {
		first = ""
	}
	b.tree.add(first, l)
	b.tree.count += keys
}

// build returns the tree. The builder must not be used afterwards.
func (b *builder) build() tree {
	b.endLeaf()
	return b.tree
}
