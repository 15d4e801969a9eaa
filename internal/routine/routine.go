// Package routine has what background goroutines need: an owner that stops and joins them, waits that end with
// their context, a signal that wakes them, and a lock for slow work.
package routine

import (
	"context"
	"iter"
	"sync"
	"time"
)

// Loop runs functions in the background. The zero value is ready to start.
type Loop struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Start runs each function in a goroutine of its own. They must return when their context ends. After Stop, the loop may be started again.
func (l *Loop) Start(run ...func(context.Context)) {
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(context.Background())
	for _, one := range run {
		l.running.Go(func() { one(ctx) })
	}
}

// Stop ends the context and blocks until all functions have returned. It does nothing if the loop was never started.
func (l *Loop) Stop() {
	if l.cancel != nil {
		l.cancel()
		l.running.Wait()
	}
}

// Sleep waits for d. If ctx ends earlier, Sleep returns context.Cause(ctx).
func Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Signal wakes the receiver of a channel with capacity 1. It does not block: a pending signal also covers this one.
func Signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

// Closed reports whether a channel is closed. It does not block. Nothing may be sent on the channel.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Await blocks until it has received from a channel. If ctx ends earlier, Await returns ctx.Err().
func Await[T any](ctx context.Context, from <-chan T) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-from:
		return nil
	}
}

// Each yields the values that it receives from a channel, until ctx ends. The channel must not be closed.
func Each[T any](ctx context.Context, from <-chan T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for {
			select {
			case <-ctx.Done():
				return
			case value := <-from:
				if !yield(value) {
					return
				}
			}
		}
	}
}

// Tidying returns a context for cleaning up after work in ctx has failed. It has the values of ctx, and lasts for
// patience. But whoever ends ctx is waiting for the work to stop, so it lasts at most a second longer than ctx.
func Tidying(ctx context.Context, patience time.Duration) (context.Context, context.CancelFunc) {
	tidying, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	stop := context.AfterFunc(ctx, func() {
		_ = Sleep(tidying, time.Second)
		cancel()
	})
	return tidying, func() {
		stop()
		cancel()
	}
}
