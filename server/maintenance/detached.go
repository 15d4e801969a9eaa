package maintenance

import (
	"context"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// callDetached executes a call on a goroutine of the agent, so that the call survives the end of ctx.
func (a *Agent) callDetached(ctx context.Context, asked Asked) (*schedulepb.Outcome, error) {
	own, cancel := context.WithCancel(a.life)
	waiting := &call{ctx: own, work: asked.Work, result: make(chan callResult, 1)}
	number := a.register(waiting)
	ended := make(chan callResult, 1)
	serve := func() {
		defer cancel()
		outcome, err := a.serve(waiting, number, asked)
		ended <- callResult{outcome, err}
	}
	a.mu.Lock()
	if a.life.Err() == nil {
		a.detached.Go(serve)
	}
	a.mu.Unlock()
	select {
	case r := <-ended:
		if r.err != nil && a.life.Err() != nil {
			r.err = ErrStopping
		}
		return r.outcome, r.err
	case <-a.done:
		return nil, ErrStopping
	case <-ctx.Done():
		if a.leave(waiting, &asked) {
			cancel()
		}
		return nil, ctx.Err()
	}
}

// leave notes that the caller of c has gone. It reports whether c is redundant, because neither c nor an equal call without a caller has
// started. So a client that repeats its request after each timeout does not queue more and more work.
func (a *Agent) leave(c *call, asked *Asked) (redundant bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var number uint64 // 0 if c is no longer registered
	for n, other := range a.mu.calls {
		if other == c {
			number = n
		} else if other.orphan != nil && !other.taken && other.orphan.Kind == asked.Kind {
			redundant = true
		}
	}
	if number == 0 || c.taken {
		return false
	}
	if redundant {
		delete(a.mu.calls, number)
	} else {
		c.orphan = asked
	}
	return redundant
}
