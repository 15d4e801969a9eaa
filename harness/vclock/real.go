package vclock

import (
	"context"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
)

// sleepers are the goroutines of the bubble that wait for the next tick of real time.
type sleepers struct {
	mu   sync.Mutex
	tick chan struct{} // made in the bubble; nil if no goroutine waits
}

// AwaitReal blocks until condition returns true, limit has passed in real time, or ctx has ended. It gives clients
// outside of the bubble time to react, and does not move a frozen clock. Only goroutines of the bubble may call it.
func (b *Bubble) AwaitReal(ctx context.Context, limit time.Duration, condition func() bool) {
	for end := virtualtime.Real() + limit; ctx.Err() == nil && virtualtime.Real() < end && !condition(); {
		select {
		case <-b.nextTick():
		case <-ctx.Done():
		}
	}
}

// SleepReal is AwaitReal without a condition.
func (b *Bubble) SleepReal(ctx context.Context, d time.Duration) {
	b.AwaitReal(ctx, d, func() bool { return false })
}

func (b *Bubble) nextTick() <-chan struct{} {
	tick := make(chan struct{})
	if b.realTime {
		time.AfterFunc(tickInterval, func() { close(tick) })
		return tick
	}
	b.sleepers.mu.Lock()
	defer b.sleepers.mu.Unlock()
	if b.sleepers.tick == nil {
		b.sleepers.tick = tick
	}
	return b.sleepers.tick
}

// wakeSleepers is called for each tick, outside of the bubble.
func (b *Bubble) wakeSleepers() {
	b.sleepers.mu.Lock()
	tick := b.sleepers.tick
	b.sleepers.tick = nil
	b.sleepers.mu.Unlock()
	if tick != nil {
		b.Do(func() { close(tick) })
	}
}
