package perimeter

import (
	"context"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// refreshInterval is the time between two rounds if no unknown address calls.
	refreshInterval = 10 * time.Second
	// leastPause is the shortest time between two rounds. It limits the work that strangers can cause.
	leastPause = 250 * time.Millisecond
	// memory is how long a finding counts after a round has last made it, because names and processes vanish for a
	// moment while a pod or a name server restarts.
	memory = time.Minute
)

// rounds paces an inquiry, such as the look-up of all names. One goroutine repeats it. A call from an unknown address
// may come from a machine that has just moved, so it waits for the next round, which it shares with all other such
// calls. The number of rounds therefore does not depend on the number of callers.
type rounds struct {
	wanted chan struct{} // asks for a round

	mu struct {
		sync.Mutex
		begun, ended int           // numbers of rounds
		changed      chan struct{} // closed and replaced by wake
	}
}

func newRounds() *rounds {
	r := &rounds{wanted: make(chan struct{}, 1)}
	r.mu.changed = make(chan struct{})
	return r
}

// await asks for a new round, and reports whether isFound becomes true before this round or ctx ends.
func (r *rounds) await(ctx context.Context, isFound func() bool) bool {
	r.mu.Lock()
	round := r.mu.begun + 1
	r.mu.Unlock()
	routine.Signal(r.wanted)
	for {
		r.mu.Lock()
		changed, ended := r.mu.changed, r.mu.ended
		r.mu.Unlock()
		if isFound() {
			return true
		}
		if ended >= round || routine.Await(ctx, changed) != nil {
			return false
		}
	}
}

// wake makes the calls of await look at the findings again.
func (r *rounds) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.mu.changed)
	r.mu.changed = make(chan struct{})
}

// run repeats a round until ctx ends. It begins with the first call of await, so a cluster on one machine does no work.
func (r *rounds) run(ctx context.Context, round func()) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wanted:
		case <-due:
		}
		r.mu.Lock()
		r.mu.begun++
		r.mu.Unlock()
		round()
		r.mu.Lock()
		r.mu.ended++
		r.mu.Unlock()
		r.wake()
		due = time.After(refreshInterval)
		if routine.Sleep(ctx, leastPause) != nil {
			return
		}
	}
}
