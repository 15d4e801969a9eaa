package engine

import (
	"context"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// holders records what currently stops virtual time. Its map has a channel as the key for each call of [Cluster.Hold], and nil for the
// command "hold". A command that lets time run closes the channels, which ends these calls.
type holders struct {
	sync.Mutex
	all map[chan struct{}]bool
}

func (b *bubble) hold(holder chan struct{}) {
	b.holders.Lock()
	defer b.holders.Unlock()
	if b.holders.all == nil {
		b.holders.all = map[chan struct{}]bool{}
	}
	b.holders.all[holder] = true
	b.held.Store(true)
}

// free removes all holders, so that time runs again.
func (b *bubble) free() {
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

// letGo removes a holder. If it was the last one, letGo lets time run and returns true.
func (b *bubble) letGo(holder chan struct{}) bool {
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

const timeRuns = "virtual time runs again"

func (c *Cluster) hold(context.Context, verbs.Command) (string, error) { return c.holdFor(nil), nil }

func (c *Cluster) holdFor(holder chan struct{}) string {
	c.record()
	c.post.show()
	c.bubble.hold(holder)
	return "virtual time is held; step lets a message arrive, and release lets time run" + c.post.describe()
}

func (c *Cluster) release(context.Context, verbs.Command) (string, error) {
	if !c.bubble.held.Load() {
		return "", verbs.Conflict("virtual time is not held")
	}
	c.bubble.release()
	return timeRuns, nil
}

// Hold stops virtual time until ctx ends or a command lets time run. If the command "hold" or another call of Hold has also stopped time,
// time stays stopped when ctx ends. Hold calls say with a message for the user once time has stopped, and again if time continues because
// ctx has ended.
func (c *Cluster) Hold(ctx context.Context, say func(string)) error {
	holder := make(chan struct{})
	said, err := c.command(ctx, func(context.Context) (string, error) { return c.holdFor(holder), nil })
	if err != nil {
		return err
	}
	say(said)
	select {
	case <-holder:
	case <-ctx.Done():
		if c.bubble.letGo(holder) {
			say(timeRuns)
		}
	}
	return nil
}
