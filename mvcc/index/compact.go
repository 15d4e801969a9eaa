package index

import (
	"encoding/binary"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// compactionsPerHold is the approximate number of keys that Compact visits before it releases the write lock. It is
// lower than visitsPerHold, because the write lock also blocks readers.
const compactionsPerHold = 200

// Kept describes the changes that a compaction leaves at or below its revision.
type Kept struct {
	Revisions Set // sorted only after a call of Sort
	Keys      int // keys that are left in the index
	Removed   int // keys that the compaction removed from the index
	// LongestHold is the longest time for which the index was locked without a break.
	LongestHold time.Duration
}

// Sort sorts the revisions. Compact and Live do not sort them, because that takes long and can be done without the
// lock.
func (k *Kept) Sort() { k.Revisions.sort() }

// Compact drops the changes that a compaction at revision main deletes. For each key:
//
//	changes above main                                  stay
//	newest change at or below main: a put               stays
//	newest change at or below main: a deletion at main  stays
//	newest change at or below main: an older deletion   goes
//	all changes before that one                         go
//
// No reader may be reading below main. Compact works in pieces. After each piece, it releases the lock and calls pause
// with the number of keys visited. If pause returns an error, Compact stops and returns it. Some keys are then
// compacted and others are not; calling Compact again completes the work.
func (x *Index) Compact(main int64, pause func(keys int) error) (*Kept, error) {
	kept := &Kept{}
	span := Span{unbounded: true}
	for !span.Done() {
		if err := pause(x.compactSome(&span, main, kept)); err != nil {
			return nil, err
		}
	}
	kept.Keys = x.Len()
	return kept, nil
}

func (x *Index) compactSome(span *Span, main int64, kept *Kept) (visits int) {
	x.mu.Lock()
	held := time.Now()
	defer func() {
		kept.LongestHold = max(kept.LongestHold, time.Since(held))
		x.mu.Unlock()
	}()
	for !span.done && visits < compactionsPerHold {
		s := x.tree.slotOf(span.next)
		next, more := x.tree.after(s)
		visits += x.tree.compactLeaf(s, span.next, main, kept)
		span.next, span.done = next.from, !more
	}
	return visits
}

// compactLeaf compacts the keys of a leaf that are at or above key, and returns their number.
func (t *tree) compactLeaf(s slot, key string, main int64, kept *Kept) (visits int) {
	if p := s.leaf.packed.Load(); p != nil && p.first >= key && t.compactPacked(s.leaf, p, main, kept) {
		return p.keys
	}
	items := s.leaf.unpacked()
	s.leaf.living.Store(0)
	first, _ := search(items, key)
	left := first
	for i, it := range items[first:] {
		rev, stays, gone := it.entry.compact(main)
		if stays {
			kept.Revisions.add(rev)
		}
		if !gone {
			items[left], s.leaf.tags[left] = it, s.leaf.tags[first+i]
			left++
		}
	}
	if removed := len(items) - left; removed > 0 {
		s.leaf.truncate(left)
		t.count -= removed
		kept.Removed += removed
		t.shrunk(s)
	}
	return len(items) - first
}

// compactPacked compacts a packed leaf and leaves it packed. If the leaf would have so few keys left that it may have
// to be merged with another, compactPacked changes nothing and returns false.
func (t *tree) compactPacked(l *leaf, p *packedLeaf, main int64, kept *Kept) bool {
	after, stay, ok := p.compact(main)
	if !ok {
		return false
	}
	for _, rev := range stay {
		kept.Revisions.add(rev)
	}
	// The leaf's cached number of existing keys stays valid, because a compaction removes only deleted keys.
	if after != p {
		l.packed.Store(after)
		t.count -= p.keys - after.keys
		kept.Removed += p.keys - after.keys
	}
	return true
}

// compact returns the leaf with the changes that remain after a compaction at revision main, and lists the remaining
// revisions at or below main. If the compaction changes nothing, the returned leaf is p itself. ok is false if so few
// keys would remain that the leaf may have to be merged with another one.
func (p *packedLeaf) compact(main int64) (packed *packedLeaf, stay []revision.Revision, ok bool) {
	keys, keyBytes, leased, changed := 0, 0, 0, false
	var packer packer
	body := make([]byte, 0, len(p.data))
	stay = make([]revision.Revision, 0, p.keys)
	for r := p.read(); r.next(); {
		e := &r.entry
		rev, stays, gone, drops := e.compaction(main)
		if stays {
			stay = append(stay, rev)
		}
		changed = changed || gone || drops > 0
		if gone {
			continue
		}
		if drops > 0 {
			r.rest = r.older[drops:]
			e.older = &r.rest
		}
		keys, keyBytes = keys+1, keyBytes+len(r.key)
		if e.lease != 0 {
			leased++
		}
		body = packer.append(body, alias(r.key), e)
	}
	if !changed {
		return p, stay, true
	}
	if keys <= leafItems/4 {
		return nil, nil, false
	}
	data := appendPackedHeader(make([]byte, 0, len(body)+3*binary.MaxVarintLen32), keys, keyBytes, leased)
	packed = justPacked(append(data, body...))
	packed.newest = p.newest
	return packed, stay, true
}

// Live returns the changes that are visible at revision main, except those above revision upTo. exists reports whether
// there are any keys at revision main. Live works in pieces. After each piece, it releases the lock and calls pause
// with the number of keys visited. If pause returns an error, Live stops and returns it.
func (x *Index) Live(main, upTo int64, pause func(keys int) error) (live *Kept, exists bool, err error) {
	live = &Kept{}
	span := Span{unbounded: true}
	for !span.Done() {
		visits := 0
		x.visit(&span, false, func(it item) bool {
			visits++
			var f Found
			if it.entry.find(main, &f) {
				exists = true
				if f.Rev.Main <= upTo {
					live.Revisions.add(f.Rev)
				}
			}
			return true
		})
		if err := pause(visits); err != nil {
			return nil, false, err
		}
	}
	return live, exists, nil
}
