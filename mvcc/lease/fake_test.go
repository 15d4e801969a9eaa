package lease

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// disk is a Batch that keeps bucket lease in memory.
type disk map[string][]byte

func (d disk) Put(bucket schema.Bucket, key, value []byte) {
	if bucket != schema.Lease {
		panic("put to bucket " + bucket.Name())
	}
	d[string(key)] = value
}

func (d disk) Delete(bucket schema.Bucket, key []byte) {
	if bucket != schema.Lease {
		panic("delete in bucket " + bucket.Name())
	}
	delete(d, string(key))
}

func (d disk) load(fn func(id, ttl, remaining int64)) error {
	for _, value := range d {
		id, ttl, remaining, err := decode(value)
		if err != nil {
			return err
		}
		fn(id, ttl, remaining)
	}
	return nil
}

func openFake(t testing.TB, d disk, cfg Config) *Lessor {
	t.Helper()
	l, err := open(d.load, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// valid returns an error if an invariant of the lessor is broken.
func (l *Lessor) valid() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range []*schedule{&l.expiry, &l.due} {
		for i, it := range s.items {
			if it.slots[s.kind].position != i || l.leases[it.ID] != it {
				return fmt.Errorf("lease %d is at position %d of schedule %d, but its slot has position %d", it.ID, i, s.kind, it.slots[s.kind].position)
			}
			if i > 0 && s.Less(i, (i-1)/2) {
				return fmt.Errorf("schedule %d violates the heap order at position %d", s.kind, i)
			}
		}
	}
	if !l.primary && l.expiry.Len()+l.due.Len() > 0 {
		return errors.New("the lessor is not primary, but has scheduled leases")
	}
	for id, it := range l.leases {
		if it.ID != id || !l.primary && it.cancelled != nil {
			return fmt.Errorf("lease %d is stored under ID %d, or a renewal waits for it on a member that is not primary", it.ID, id)
		}
		if s := it.slots[expirySchedule]; l.primary && s.position != absent && s.when.After(it.deadline) && time.Now().Before(it.deadline) {
			return fmt.Errorf("lease %d expires at %v, but is checked only at %v", id, it.deadline, s.when)
		}
	}
	return l.keys.valid()
}

func (a *attachments) valid() error {
	a.mu.RLock()
	defer a.mu.RUnlock()
	n := 0
	for id, set := range a.byLease {
		if id == 0 || set.Len() == 0 {
			return fmt.Errorf("lease %d has a set of %d keys", id, set.Len())
		}
		n += set.Len()
		for key := range set.Ascend {
			if a.byKey[key] != id {
				return fmt.Errorf("key %q is in the set of lease %d, but attached to lease %d", key, id, a.byKey[key])
			}
		}
	}
	if n != len(a.byKey) {
		return fmt.Errorf("the sets have %d keys, but %d keys are attached", n, len(a.byKey))
	}
	return nil
}

func (d disk) dump() string {
	var lines []string
	for key, value := range d {
		lines = append(lines, fmt.Sprintf("%x: %x\n", key, value))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
