package mvcc

import (
	"sync"
	"sync/atomic"
)

// gate is a lock for many readers and one writer. Unlike with a plain sync.RWMutex, readers wait on a channel. In a synctest bubble, time stands
// still while a goroutine waits for a mutex, so the writer could neither sleep nor wait for a slow disk.
type gate struct {
	readers sync.RWMutex
	writer  atomic.Pointer[chan struct{}] // closed by Unlock; nil while there is no writer
}

func (g *gate) RLock() {
	for {
		g.readers.RLock()
		unlocked := g.writer.Load()
		if unlocked == nil {
			return
		}
		g.readers.RUnlock()
		<-*unlocked
	}
}

func (g *gate) RUnlock() { g.readers.RUnlock() }

// Lock must not be called again before Unlock has returned.
func (g *gate) Lock() {
	g.readers.Lock()
	defer g.readers.Unlock()
	g.writer.Store(new(make(chan struct{})))
}

func (g *gate) Unlock() { close(*g.writer.Swap(nil)) }
