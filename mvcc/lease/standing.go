package lease

import (
	"cmp"
	"slices"
	"time"
)

// standingHold is the number of leases that Standing visits before it briefly releases the lock.
const standingHold = 256

// Standing describes a lease and its remaining time.
type Standing struct {
	Lease
	// Left is the time until the lease expires, or 0 for an expired lease that is not revoked yet. Only the leader has
	// deadlines. On another member, Left is the time that the lease would get if this member became the leader, without
	// the extra time that Promote adds.
	Left time.Duration
	// Keys are the first attached keys in ascending order. KeyCount is the number of all attached keys.
	Keys     []string
	KeyCount int
}

// Standing returns at most maxLeases leases, starting with those that have the least time left, and at most maxKeys
// attached keys of each. It visits all leases, but holds the lock only briefly at a time. So the results may describe
// different moments.
func (l *Lessor) Standing(maxLeases, maxKeys int) []Standing {
	found := l.soonest(maxLeases)
	for i := range found {
		found[i].Keys, found[i].KeyCount = l.keys.first(found[i].ID, maxKeys)
	}
	return found
}

func (l *Lessor) soonest(limit int) []Standing {
	var found []Standing
	leastLeft := func() {
		slices.SortFunc(found, func(a, b Standing) int {
			return cmp.Or(cmp.Compare(a.Left, b.Left), cmp.Compare(a.ID, b.ID))
		})
		found = found[:min(limit, len(found))]
	}
	l.mu.RLock()
	now, seen := time.Now(), 0
	// Other goroutines may add and remove leases whenever the loop releases the lock. Go allows this, because every
	// access to the map holds the lock. The loop may or may not see these changes.
	for _, it := range l.leases {
		found = append(found, Standing{Lease: it.Lease, Left: l.leftLocked(it, now)})
		if seen++; seen%standingHold != 0 {
			continue
		}
		l.mu.RUnlock()
		if len(found) >= 2*limit+standingHold {
			leastLeft()
		}
		l.mu.RLock()
	}
	l.mu.RUnlock()
	leastLeft()
	return found
}

func (l *Lessor) leftLocked(it *item, now time.Time) time.Duration {
	switch {
	case l.primary:
		return max(0, it.deadline.Sub(now))
	case it.RemainingTTL > 0:
		return time.Duration(it.RemainingTTL) * time.Second
	}
	return time.Duration(it.TTL) * time.Second
}
