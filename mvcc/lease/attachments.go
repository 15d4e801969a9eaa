package lease

import (
	"math"
	"sync"

	"github.com/google/btree"
)

// attachments maps each key to its lease, and each lease to its keys. It has a lock of its own, so that copying the
// keys of a large lease does not delay the renewal of other leases.
//
// Invariants: byKey[k] == id if and only if byLease[id] contains k. No set is empty, and no ID is 0.
type attachments struct {
	mu      sync.RWMutex
	byKey   map[string]int64
	byLease map[int64]*keySet
}

// keySet keeps the keys of a lease in ascending order, in which they are listed and deleted.
type keySet = btree.BTreeG[string]

func newKeySet() *keySet {
	const degree = 32
	// The default free list would take more memory than the rest of a set with one key.
	return btree.NewWithFreeListG(degree, btree.Less[string](), btree.NewFreeListG[string](0))
}

func (a *attachments) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byKey = make(map[string]int64)
	a.byLease = make(map[int64]*keySet)
}

// attach attaches a key to a lease, and detaches it from its previous lease. ID 0 stands for no lease.
func (a *attachments) attach(key string, id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.byKey[key]
	if old == id {
		return
	}
	a.detachLocked(key, old)
	if id == 0 {
		return
	}
	set := a.byLease[id]
	if set == nil {
		set = newKeySet()
		a.byLease[id] = set
	}
	set.ReplaceOrInsert(key)
	a.byKey[key] = id
}

func (a *attachments) detach(key string, id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byKey[key] == id {
		a.detachLocked(key, id)
	}
}

func (a *attachments) detachLocked(key string, id int64) {
	if id == 0 {
		return
	}
	delete(a.byKey, key)
	set := a.byLease[id]
	set.Delete(key)
	if set.Len() == 0 {
		delete(a.byLease, id)
	}
}

func (a *attachments) dropLease(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if set := a.byLease[id]; set != nil {
		for key := range set.Ascend {
			delete(a.byKey, key)
		}
	}
	delete(a.byLease, id)
}

// attachedTo returns the keys of a lease in ascending order.
func (a *attachments) attachedTo(id int64) []string {
	keys, _ := a.first(id, math.MaxInt)
	return keys
}

// first returns the first keys of a lease in ascending order, and the number of all its keys.
func (a *attachments) first(id int64, limit int) (keys []string, count int) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	set := a.byLease[id]
	if set == nil {
		return nil, 0
	}
	keys = make([]string, 0, min(limit, set.Len()))
	for key := range set.Ascend {
		if len(keys) == limit {
			break
		}
		keys = append(keys, key)
	}
	return keys, set.Len()
}
