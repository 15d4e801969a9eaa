package vclock

import (
	"sync"
	"time"
)

// Heartbeats generates the ticks of the members. A member counts ticks to know when to send a heartbeat and when to
// start an election.
//
// In an idle cluster, heartbeats cause most of the work. They are therefore rare while the command "advance" lets time
// pass in a healthy cluster. That is safe, because no other command can run meanwhile, so no member can fail or be cut
// off.
type Heartbeats struct {
	mu struct {
		sync.Mutex
		rare bool
		// changed is closed, and replaced by a new channel, at each call of SetRare.
		changed chan struct{}
	}
}

// rareInterval is the interval of the heartbeats during the command "advance".
const rareInterval = 10 * time.Second

// Init must be called first, in the bubble.
func (h *Heartbeats) Init() { h.mu.changed = make(chan struct{}) }

// SetRare switches between rare and normal heartbeats. All members change at the same time. Otherwise, a follower with
// normal ticks would miss the rare heartbeats of its leader, and start an election.
func (h *Heartbeats) SetRare(rare bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.rare = rare
	close(h.mu.changed)
	h.mu.changed = make(chan struct{})
}

func (h *Heartbeats) interval(usual time.Duration) (time.Duration, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.rare {
		return max(usual, rareInterval), h.mu.changed
	}
	return usual, h.mu.changed
}

// Ticker returns a channel of ticks and a function that stops them. The ticks arrive at the usual interval, or at
// rareInterval while heartbeats are rare.
func (h *Heartbeats) Ticker(usual time.Duration) (<-chan time.Time, func()) {
	ticks, done := make(chan time.Time, 1), make(chan struct{})
	go func() {
		timer := time.NewTimer(usual)
		defer timer.Stop()
		for {
			interval, changed := h.interval(usual)
			timer.Reset(interval)
			select {
			case now := <-timer.C:
				select {
				case ticks <- now:
				default: // drop this tick: the member is busy, and has not received the last one
				}
			case <-changed:
			case <-done:
				return
			}
		}
	}()
	return ticks, sync.OnceFunc(func() { close(done) })
}
