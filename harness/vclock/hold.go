package vclock

import "sync"

// holders records what currently stops virtual time.
type holders struct {
	sync.Mutex
	all map[chan struct{}]bool
}

// Hold stops virtual time, except for Run. SetSpeed and Release end the hold, and close holder unless it is nil.
func (b *Bubble) Hold(holder chan struct{}) {
	b.holders.Lock()
	defer b.holders.Unlock()
	if b.holders.all == nil {
		b.holders.all = map[chan struct{}]bool{}
	}
	b.holders.all[holder] = true
	b.held.Store(true)
}

// free removes all holders, so that time runs again.
func (b *Bubble) free() {
	b.holders.Lock()
	defer b.holders.Unlock()
	for holder := range b.holders.all {
		if holder != nil {
			close(holder)
		}
	}
	b.holders.all = nil
	b.held.Store(false)
}

// LetGo removes a holder. If it was the last one, LetGo lets time run and returns true.
func (b *Bubble) LetGo(holder chan struct{}) bool {
	b.holders.Lock()
	last := b.holders.all[holder] && len(b.holders.all) == 1
	delete(b.holders.all, holder)
	if last {
		b.held.Store(false)
	}
	b.holders.Unlock()
	if last {
		b.follow()
	}
	return last
}

// Held reports whether a holder stops virtual time.
func (b *Bubble) Held() bool { return b.held.Load() }
