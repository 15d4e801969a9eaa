package index

import (
	"sort"
	"strings"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// changesPerHold is the number of copied changes after which Histories releases the lock.
const changesPerHold = 1000

// Change is one revision of a key, with the compaction that will remove it.
type Change struct {
	Rev      revision.Revision
	Deletion bool
	// RemovedBy is the lowest revision at which a compaction removes the change. It is 0 if the change is the current
	// value of the key, because no compaction removes that.
	RemovedBy int64
}

// History holds the remaining changes of a key, or some of them, oldest first.
type History struct {
	Key     string
	Changes []Change
}

// RemovedBy returns the value of Change.RemovedBy for a change, according to the rules of Index.Compact. next is the
// key's next change, or the zero revision if there is none.
func RemovedBy(rev revision.Revision, deletion bool, next revision.Revision) int64 {
	last := next == revision.Revision{}
	switch {
	case last && !deletion:
		return 0
	case deletion && (last || next.Main > rev.Main):
		return rev.Main + 1
	}
	return next.Main
}

// Histories appends to dst the histories of the next keys in the span, reduced to changes in [from,to]. It skips keys
// without such changes, and appends at most maxKeys histories.
//
// Each history has the newest changes of its key, at most limit of them. If a single transaction made all of these, the
// history is longer: it continues back to the last change of an earlier transaction.
//
// Each call visits a bounded number of keys, returns this number, and advances the span past these keys.
func (x *Index) Histories(dst []History, span *Span, from, to int64, maxKeys, limit int) (_ []History, visited int) {
	want, copied := len(dst)+maxKeys, 0
	x.visit(span, false, func(it item) bool {
		if len(dst) == want || copied >= changesPerHold {
			return false
		}
		visited++
		if changes := it.entry.changes(from, to, limit); len(changes) > 0 {
			dst = append(dst, History{strings.Clone(it.key), changes})
			copied += len(changes)
		}
		return true
	})
	return dst, visited
}

// Removable counts the changes that a compaction at revision main would remove from the next keys in the span. It omits
// those that go at revision compacted already, because that compaction may still be running. Like Histories, it visits
// a bounded number of keys, returns this number, and advances the span.
func (x *Index) Removable(span *Span, compacted, main int64) (changes int64, visited int) {
	x.visit(span, false, func(it item) bool {
		visited++
		changes += int64(max(0, it.entry.removable(main)-it.entry.removable(compacted)))
		return true
	})
	return changes, visited
}

// removable returns the number of changes that a compaction at revision main removes.
func (e *entry) removable(main int64) int {
	_, _, gone, drops := e.compaction(main)
	if gone {
		return len(e.history()) + 1
	}
	return drops
}

// changes returns the newest changes in [from,to]. limit has the same meaning as in Histories.
func (e *entry) changes(from, to int64, limit int) []Change {
	older := e.history()
	all := len(older) + 1
	change := func(i int) (rev revision.Revision, deletion bool) {
		switch {
		case i < len(older):
			return older[i].revision(), older[i].deletion()
		case i == len(older):
			return e.newest.revision(), e.deleted()
		}
		return revision.Revision{}, false
	}
	main := func(i int) int64 {
		rev, _ := change(i)
		return rev.Main
	}
	first := sort.Search(all, func(i int) bool { return main(i) >= from })
	end := e.at(to) + 1
	if first >= end {
		return nil
	}
	begin := max(first, end-limit)
	for begin > first && main(begin) == main(end-1) {
		begin--
	}
	changes := make([]Change, end-begin)
	for i := range changes {
		rev, deletion := change(begin + i)
		next, _ := change(begin + i + 1)
		changes[i] = Change{rev, deletion, RemovedBy(rev, deletion, next)}
	}
	return changes
}
