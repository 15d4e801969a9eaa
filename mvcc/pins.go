package mvcc

import (
	"context"
	"sync"
	"sync/atomic"
)

// pins holds the compacted revision, and counts the readers of each pinned revision.
//
// Invariant: a revision below floor gets no new pin. So once the existing pins below floor are released, no revision
// below floor is pinned any more.
type pins struct {
	// floor is the compacted revision, or -1 if there was no compaction. It is written under mu. It never decreases,
	// except when the whole store is replaced.
	floor atomic.Int64

	mu       sync.Mutex
	base     int64         // compacted revision when the store was last rebuilt; pins of lower revisions are ignored
	readers  map[int64]int // number of readers by pinned revision
	awaiting int64         // a compaction waits for the pins below this revision; 0 if none waits

	// cleared wakes the waiting compaction when a revision for which it waits is no longer pinned. Its capacity is 1.
	cleared chan struct{}
}

func (p *pins) init() {
	p.floor.Store(-1)
	p.readers = make(map[int64]int)
	p.cleared = make(chan struct{}, 1)
}

// pin pins rev until unpin is called.
func (p *pins) pin(rev int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if rev < p.floor.Load() {
		return ErrCompacted
	}
	p.readers[rev]++
	return nil
}

// pinFloor pins the compacted revision, or revision 1 if there is none. Later compactions then delete nothing, so the
// caller can read the whole history up to rev. When it has finished reading, the caller must call unpin with the second
// result.
func (p *pins) pinFloor(rev int64) (floor, pinned int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	floor = p.floor.Load()
	if 0 <= rev && rev < floor {
		return floor, 0, ErrCompacted
	}
	pinned = max(floor, 1)
	p.readers[pinned]++
	return floor, pinned, nil
}

func (p *pins) unpin(rev int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readers[rev]--; p.readers[rev] > 0 {
		return
	}
	delete(p.readers, rev)
	if rev < p.awaiting {
		select {
		case p.cleared <- struct{}{}:
		default:
		}
	}
}

// setFloor makes rev the lowest revision that can be read.
func (p *pins) setFloor(rev int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.floor.Store(rev)
}

// rebase sets the compacted revision after the store was rebuilt from a database that was compacted at base. Existing
// pins below base no longer count, because these revisions can no longer be read.
func (p *pins) rebase(base, floor int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.floor.Store(floor)
	p.base = base
}

// holds reports whether a pin still protects rev. It returns false if the content of the store was replaced, and the
// new content is compacted above rev.
func (p *pins) holds(rev int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return rev >= p.base
}

// wait blocks until no revision below rev is pinned. Only one goroutine may call it at a time.
func (p *pins) wait(ctx context.Context, rev int64) error {
	for {
		if p.clearBelow(rev) {
			return nil
		}
		select {
		case <-p.cleared:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (p *pins) clearBelow(rev int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.awaiting = rev
	for pinned := range p.readers {
		if p.base <= pinned && pinned < rev {
			return false
		}
	}
	p.awaiting = 0
	return true
}

// oldest returns the lowest pinned revision, or 0 if there is none.
func (p *pins) oldest() (lowest int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for pinned := range p.readers {
		if pinned >= p.base && (lowest == 0 || pinned < lowest) {
			lowest = pinned
		}
	}
	return lowest
}
