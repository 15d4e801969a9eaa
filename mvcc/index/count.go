package index

import (
	"math"
	"sync/atomic"
)

// Count returns the number of keys in the span that exist at revision main. It reads one cached number for most leaves.
// It visits keys only in leaves that are partly outside the span, that have changed after main, or that have no cached
// number.
func (x *Index) Count(span Span, main int64) int64 { return x.CountUpTo(span, main, math.MaxInt64) }

// CountUpTo is like Count, but stops counting at limit.
func (x *Index) CountUpTo(span Span, main, limit int64) int64 {
	c := counter{span: span, main: main, limit: limit}
	for !c.span.done {
		c.count(x)
	}
	return min(c.found, limit)
}

// living caches the number of existing keys in a leaf, together with the main revision of the newest change in the
// leaf. The number is valid for reads at or above that revision. The encoding is revision<<livingBits | keys. Each
// change of the leaf resets it to 0, which means unknown. Several readers may store it at the same time, because they
// all store the same value.
// BenchmarkCount shows the gain.
type living struct{ atomic.Int64 }

// livingBits is the number of bits for the number of keys. It must be large enough for leafItems.
const livingBits = 8

type counter struct {
	span               Span
	main, found, limit int64
	visits             int // keys and cached numbers read since the lock was taken
}

// count counts the keys of the next leaves, and advances the span past them. It stops after a bounded number of keys,
// because it holds the lock until it returns.
func (c *counter) count(x *Index) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	c.visits = 0
	last := x.tree.slotOf(c.span.next)
	stopped := false
	x.tree.leaves.AscendGreaterOrEqual(slot{from: last.from}, func(s slot) bool {
		if s.leaf != last.leaf {
			c.leaf(last, s.from, false)
			stopped = c.span.done || c.visits >= visitsPerHold
		}
		last = s
		return !stopped
	})
	if !stopped {
		c.leaf(last, "", true)
	}
}

// leaf counts the keys of one leaf that are in the span, and advances the span past the leaf. end is the start of the
// next leaf. If isLast is set, there is no next leaf.
func (c *counter) leaf(s slot, end string, isLast bool) {
	whole := s.from >= c.span.next && (c.span.unbounded || !isLast && end <= c.span.end)
	if keys, known := c.living(s.leaf, whole); known {
		c.found += keys
	} else {
		s.leaf.read(c.span.next, func(it item) bool {
			c.visits++
			if c.span.past(it.key) {
				return false
			}
			if it.entry.existsAt(c.main) {
				c.found++
			}
			return true
		})
	}
	c.span.next, c.span.done = end, isLast || c.span.past(end) || c.found >= c.limit
}

// living returns the number of existing keys in a leaf. known is false if the caller has to count the keys itself.
// covered must report whether the span covers the whole leaf.
func (c *counter) living(l *leaf, covered bool) (keys int64, known bool) {
	if !covered {
		return 0, false
	}
	c.visits++
	if of := l.living.Load(); of != 0 {
		return of & (1<<livingBits - 1), of>>livingBits <= c.main
	}
	keys, since := l.countLiving()
	c.visits += int(keys)
	if since < 1<<(63-livingBits) { // higher revisions, which only a restore can create, do not fit
		l.living.Store(since<<livingBits | keys)
	}
	return keys, since <= c.main
}

// countLiving returns the number of existing keys, and the main revision of the newest change.
func (l *leaf) countLiving() (keys, since int64) {
	l.read("", func(it item) bool {
		since = max(since, it.entry.newest.main)
		if !it.entry.deleted() {
			keys++
		}
		return true
	})
	return keys, since
}
