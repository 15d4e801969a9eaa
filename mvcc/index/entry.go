package index

import (
	"math"
	"slices"
	"sort"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// entry is the history of one key. Index.mu guards it.
//
// Invariants: the older changes are in strictly ascending order, and the newest change comes after all of them. If the
// newest change is a deletion, version, created and lease are 0. Otherwise version is at least 1.
type entry struct {
	newest  change // version tells whether it is a deletion; see last
	created int64  // main revision of the put that started the current generation
	version int64  // number of puts in the current generation; 0 if the key is deleted
	lease   int64  // attached by the newest change; 0 for none
	older   *[]change
}

// change is one revision of a key, in 16 bytes.
type change struct {
	main        int64
	subDeletion uint32 // sub<<1 | 1 if it is a deletion
	bytes       uint32 // its size in the database
}

func makeChange(rev revision.Revision, deletion bool) change {
	c := change{main: rev.Main, subDeletion: uint32(rev.Sub) << 1}
	if deletion {
		c.subDeletion |= 1
	}
	return c
}

func (c change) deletion() bool { return c.subDeletion&1 != 0 }

func (c change) revision() revision.Revision {
	return revision.Revision{Main: c.main, Sub: int64(c.subDeletion >> 1)}
}

func (e *entry) deleted() bool { return e.version == 0 }

// last returns the newest change in the form of the older ones. It is zero if the entry is empty.
func (e *entry) last() change {
	c := e.newest
	if c.main != 0 && e.deleted() {
		c.subDeletion |= 1
	}
	return c
}

// put makes rev the newest change, and returns the lease that the key had before.
func (e *entry) put(rev revision.Revision, lease int64) (prevLease int64) {
	prevLease = e.lease
	e.push(rev)
	if e.version == 0 {
		e.created = rev.Main
	}
	e.version++
	e.lease = lease
	return prevLease
}

// delete records a deletion at rev as the newest change, and returns the lease that the key had before.
func (e *entry) delete(rev revision.Revision) (prevLease int64) {
	prevLease = e.lease
	e.push(rev)
	e.created, e.version, e.lease = 0, 0, 0
	return prevLease
}

// push moves the newest change to the older ones, and makes rev the newest.
func (e *entry) push(rev revision.Revision) {
	if e.newest != (change{}) {
		if e.older == nil {
			e.older = new([]change)
		}
		*e.older = append(*e.older, e.last())
	}
	e.newest = makeChange(rev, false)
}

// history returns the older changes, of which there may be none.
func (e *entry) history() []change {
	if e.older == nil {
		return nil
	}
	return *e.older
}

// at finds the newest change at or below revision main, and returns its index in e.history(). It returns
// len(e.history()) if the change is e.newest, and -1 if there is no such change.
func (e *entry) at(main int64) int {
	older := e.history()
	if e.newest.main <= main {
		return len(older)
	}
	return sort.Search(len(older), func(i int) bool { return older[i].main > main }) - 1
}

// find sets f to the change that is visible at revision main. It returns false if the key does not exist at that
// revision.
func (e *entry) find(main int64, f *Found) bool {
	if e.newest.main <= main { // the common case
		f.Rev, f.Created, f.Version, f.Lease = e.newest.revision(), e.created, e.version, e.lease
		f.Bytes = int(e.newest.bytes)
		return e.version != 0
	}
	i := e.at(main)
	if i < 0 || e.history()[i].deletion() {
		return false
	}
	f.Rev, f.Bytes = e.history()[i].revision(), int(e.history()[i].bytes)
	f.Created, f.Version, f.Lease = 0, 0, 0
	return true
}

// existsAt reports whether the key exists at revision main.
func (e *entry) existsAt(main int64) bool {
	var f Found
	return e.find(main, &f)
}

// tidyUntil returns a revision below which no compaction changes the entry.
func (e *entry) tidyUntil() int64 {
	switch older := e.history(); {
	case len(older) > 0 && older[0].deletion():
		return older[0].main
	case len(older) > 1:
		return older[1].main
	case len(older) == 1 || e.deleted():
		return e.newest.main
	}
	return math.MaxInt64
}

// drop drops the n oldest changes.
func (e *entry) drop(n int) {
	switch older := e.history(); {
	case n == 0:
	case n == len(older):
		e.older = nil
	case n < len(older)/4:
		// Copying a long history would cost more than the few dropped changes. Their memory is freed when the history
		// outgrows its array, or when a larger part is dropped.
		*e.older = older[n:]
	default:
		*e.older = slices.Clone(older[n:]) // a new array, so that the memory of the old one is freed
	}
}

// compaction determines the effect of a compaction at revision main, without changing the entry:
//
//	kept   newest change at or below main
//	stays  whether the compaction keeps this change
//	gone   whether the compaction deletes all changes of the key
//	drops  number of older changes to drop, unless the key is gone
func (e *entry) compaction(main int64) (kept revision.Revision, stays, gone bool, drops int) {
	i := e.at(main)
	if i < 0 {
		return kept, false, false, 0
	}
	older := e.history()
	kept, deletion := e.newest.revision(), e.deleted()
	if i < len(older) {
		kept, deletion = older[i].revision(), older[i].deletion()
	}
	if stays = !deletion || kept.Main == main; !stays {
		if i == len(older) {
			return kept, false, true, 0
		}
		i++ // drop the deletion, too, and not only the changes before it
	}
	return kept, stays, false, i
}
