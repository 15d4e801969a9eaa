package mvcc

import (
	"sync"
	"sync/atomic"
)

// gate is a lock for many readers and one writer. Unlike with a plain sync.RWMutex, readers wait on a channel. In a synctest bubble, time stands
// still while a goroutine waits for a mutex, so the writer could neither sleep nor wait for a slow disk.
type gate struct {
	rw       sync.RWMutex
	unlocked atomic.Pointer[chan struct{}] // closed when the latest Lock ends
}

func (g *gate) RLock() {
	for !g.rw.TryRLock() {
		<-*g.unlocked.Load()
	}
}

func (g *gate) RUnlock() { g.rw.RUnlock() }

// Lock must not be called again before Unlock has returned.
func (g *gate) Lock() {
	g.unlocked.Store(new(make(chan struct{})))
	g.rw.Lock()
}

func (g *gate) Unlock() {
	g.rw.Unlock()
	close(*g.unlocked.Load())
}
