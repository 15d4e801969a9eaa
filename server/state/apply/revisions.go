package apply

import (
	"sort"
	"sync"
)

// keptRevisions is the number of newest revisions that Revisions always keeps.
const keptRevisions = 1 << 15

// Revisions records which command created which revision, for the newest entries that this process has applied. It exists only in memory.
//
// Only the apply goroutine changes it. Any goroutine may read it.
type Revisions struct {
	mu struct {
		sync.RWMutex
		// The record covers the entries from index begin+1 to index applied. base is the revision of the store before these entries, and
		// made[i] is the command that created revision base+1+i. All fields are zero before the first entry.
		begin, applied uint64
		base           int64
		made           []maker
		// refusing records whether alarms or missing permissions could cause refusals after the first entry was applied.
		refusing bool
		// forgot is true if old revisions were dropped. The state before the first applied entry is then no longer known.
		forgot bool
	}
}

// maker is the command that created a revision: the index of its entry, and its position in that entry.
type maker struct {
	index   uint64
	command int
}

// entry records an applied entry. revisions[i] is the revision of the store before command i, and the last element is the revision after
// all commands. The function refusing reports whether alarms or missing permissions can currently cause refusals.
func (r *Revisions) entry(index uint64, revisions []int64, refusing func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.applied == 0 {
		r.mu.begin, r.mu.base, r.mu.refusing = index-1, revisions[0], refusing()
	}
	r.mu.applied = index
	for i, before := range revisions[:len(revisions)-1] {
		if revisions[i+1] > before {
			r.mu.made = append(r.mu.made, maker{index, i})
		}
	}
	if len(r.mu.made) > 2*keptRevisions {
		r.forgetLocked(len(r.mu.made) - keptRevisions)
	}
}

// forgetLocked drops at least the n oldest revisions. It drops all revisions of an entry or none.
func (r *Revisions) forgetLocked(n int) {
	last := r.mu.made[n-1].index
	for n < len(r.mu.made) && r.mu.made[n].index == last {
		n++
	}
	r.mu.begin, r.mu.base, r.mu.forgot = last, r.mu.base+int64(n), true
	r.mu.made = append(make([]maker, 0, 2*keptRevisions+1), r.mu.made[n:]...)
}

// reset drops all revisions, after the state was replaced.
func (r *Revisions) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.begin, r.mu.applied, r.mu.base, r.mu.made, r.mu.forgot = 0, 0, 0, nil, false
}

// Of returns the revision that each command of an entry has created, or 0 for a command that created none. It returns false if the record
// does not contain the entry, because the entry is not applied yet, is too old, or was applied before this process started.
func (r *Revisions) Of(index uint64, commands int) ([]int64, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if index <= r.mu.begin || index > r.mu.applied {
		return nil, false
	}
	revisions := make([]int64, commands)
	at := sort.Search(len(r.mu.made), func(i int) bool { return r.mu.made[i].index >= index })
	for ; at < len(r.mu.made) && r.mu.made[at].index == index; at++ {
		if c := r.mu.made[at].command; c < commands {
			revisions[c] = r.mu.base + int64(at) + 1
		}
	}
	return revisions, true
}
