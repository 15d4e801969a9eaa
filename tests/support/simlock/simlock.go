// Package simlock has the locks that replace those of package sync when tests/support/replay builds the simulation.
// No program imports it. The locks differ in two ways:
//
//   - They panic if virtual time passes while they are held. Had another goroutine wanted the lock meanwhile, time
//     would have stood still forever. Such code needs a routine.Mutex or a routine.Once.
//   - They sometimes let other goroutines run first. A replay has no preemption, so nothing else would ever happen
//     between two critical sections of one goroutine.
//
// They rely on the runtime of a replay, in which only one goroutine runs at a time.
package simlock

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"
)

// yieldEvery is the average number of locks that are taken between two yields. It changes from time to time, because
// some bugs need several yields in a row, and others a goroutine that gets far ahead.
var yieldEvery = 32

func mayYield() {
	if rand.IntN(4096) == 0 {
		yieldEvery = []int{2, 8, 64}[rand.IntN(3)]
	}
	if rand.IntN(yieldEvery) == 0 {
		for range 1 << rand.IntN(7) { // a long pause also lets goroutines get ahead that yield themselves
			runtime.Gosched()
		}
	}
}

// holding measures for how long a lock has owners.
type holding struct {
	owners int
	since  time.Time
}

func (h *holding) begin() bool {
	if h.owners++; h.owners == 1 {
		h.since = time.Now()
	}
	return true
}

func (h *holding) end() {
	h.owners--
	isVirtual := h.since == h.since.Round(0) // only the clock of a bubble has no monotonic reading
	if held := time.Since(h.since); held > 0 && isVirtual {
		_, file, line, _ := runtime.Caller(2)
		panic(fmt.Sprintf("%s:%d releases a mutex that was held for %v of virtual time", file, line, held))
	}
}

// Mutex replaces sync.Mutex.
type Mutex struct {
	inner sync.Mutex
	held  holding
}

func (m *Mutex) Lock()         { mayYield(); m.inner.Lock(); m.held.begin() }
func (m *Mutex) TryLock() bool { return m.inner.TryLock() && m.held.begin() }
func (m *Mutex) Unlock()       { m.held.end(); m.inner.Unlock() }

// RWMutex replaces sync.RWMutex.
type RWMutex struct {
	inner sync.RWMutex
	held  holding
}

func (m *RWMutex) Lock()          { mayYield(); m.inner.Lock(); m.held.begin() }
func (m *RWMutex) TryLock() bool  { return m.inner.TryLock() && m.held.begin() }
func (m *RWMutex) Unlock()        { m.held.end(); m.inner.Unlock() }
func (m *RWMutex) RLock()         { mayYield(); m.inner.RLock(); m.held.begin() }
func (m *RWMutex) TryRLock() bool { return m.inner.TryRLock() && m.held.begin() }
func (m *RWMutex) RUnlock()       { m.held.end(); m.inner.RUnlock() }

// Once replaces sync.Once, which holds a mutex during the first call.
type Once struct{ inner sync.Once }

func (o *Once) Do(f func()) {
	o.inner.Do(func() {
		var held holding
		held.begin()
		f()
		held.end()
	})
}
