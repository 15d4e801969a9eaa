package routine

import "sync"

// Mutex is a lock whose owner may wait for the disk or the network. In a synctest bubble, time stands still while a
// goroutine waits for a sync.Mutex, so an owner that needs time would never release it. A wait for this Mutex lets time
// advance. The zero value is unlocked.
type Mutex struct {
	mu       sync.Mutex
	released sync.Cond
	held     bool
}

// Lock blocks until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.released.L == nil {
		m.released.L = &m.mu
	}
	for m.held {
		m.released.Wait()
	}
	m.held = true
}

// Unlock releases the mutex.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = false
	m.released.Signal()
}
