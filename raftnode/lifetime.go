package raftnode

import (
	"context"
	"errors"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// lifetime coordinates the stop of a node and records its cause.
type lifetime struct {
	once     sync.Once
	cause    error         // written before stopping is closed, and read only afterwards
	stopping chan struct{} // closed when the node starts to stop
	done     chan struct{} // closed when all goroutines have ended and all calls have been answered

	apply, append, loop goroutine
}

// goroutine contains the channels with which one goroutine is stopped. Closing stop tells it to return, and it closes done when it returns.
// After a fatal error it may return earlier.
type goroutine struct{ stop, done chan struct{} }

func newGoroutine() goroutine { return goroutine{make(chan struct{}), make(chan struct{})} }

// end stops the goroutine and waits until it has returned.
func (g goroutine) end() {
	close(g.stop)
	<-g.done
}

func newLifetime() *lifetime {
	return &lifetime{
		stopping: make(chan struct{}), done: make(chan struct{}),
		apply: newGoroutine(), append: newGoroutine(), loop: newGoroutine(),
	}
}

// fail makes the node stop, and returns immediately. Only the first call has an effect.
func (l *lifetime) fail(cause error) {
	l.once.Do(func() {
		l.cause = cause
		close(l.stopping)
	})
}

// isStopping reports whether the node has begun to stop.
func (l *lifetime) isStopping() bool {
	return routine.Closed(l.stopping)
}

// err returns the cause of the stop, or nil if Stop was called. It must not be called before the node begins to stop.
func (l *lifetime) err() error {
	if errors.Is(l.cause, ErrStopped) {
		return nil
	}
	return l.cause
}

// stopped returns the error for calls that were interrupted by the stop of the node. It must not be called before the node begins to stop.
func (l *lifetime) stopped() error {
	if errors.Is(l.cause, ErrRemoved) {
		return ErrRemoved
	}
	return ErrStopped
}

// senders are short-lived goroutines that write a snapshot record, or send log entries or the state to another member.
type senders struct {
	sync.WaitGroup
	ctx    context.Context // ends when the node stops
	cancel context.CancelFunc
}

func newSenders() *senders {
	s := &senders{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}
