package raftnode

import (
	"sync"
	"sync/atomic"
)

// mailbox is an unbounded queue with one reader. The reader waits for a token on the channel wake, which several mailboxes may share.
type mailbox[T any] struct {
	mu    sync.Mutex
	items []T
	count atomic.Int64  // len(items), for readers that do not hold mu
	wake  chan struct{} // capacity 1; a token means that there may be new items
}

func newMailbox[T any](wake chan struct{}) *mailbox[T] {
	if wake == nil {
		wake = make(chan struct{}, 1)
	}
	return &mailbox[T]{wake: wake}
}

func (m *mailbox[T]) put(items ...T) {
	m.add(items...)
	signal(m.wake)
}

// add is like put, but does not wake the reader. It reports whether the mailbox was empty.
func (m *mailbox[T]) add(items ...T) (first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	first = len(m.items) == 0
	m.items = append(m.items, items...)
	m.count.Store(int64(len(m.items)))
	return first
}

// take returns all queued items. The reader passes the slice that it received from the previous call, so that its memory can be reused.
func (m *mailbox[T]) take(used []T) []T {
	clear(used)
	m.mu.Lock()
	defer m.mu.Unlock()
	items := m.items
	m.items = used[:0]
	m.count.Store(0)
	return items
}

// len returns the number of queued items. Any goroutine may call it.
func (m *mailbox[T]) len() int { return int(m.count.Load()) }

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
