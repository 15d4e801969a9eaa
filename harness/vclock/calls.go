package vclock

import (
	"slices"
	"sync"
	"time"
)

// CallTime is the most virtual time that passes for one call while the clock is frozen.
const CallTime = 10 * time.Minute

// Calls counts the open calls of clients. Virtual time may have to pass for them even while the clock is frozen.
type Calls struct {
	// done is called when a call has completed.
	done func()
	mu   struct {
		sync.Mutex
		// deadlines has an element for each open call: the virtual time after which a frozen clock no longer runs for
		// it.
		deadlines []time.Time
		begun     bool // a call has begun since the last call of takeNew
	}
}

// Begin counts a call as open until the returned function is called. That function may be called more than once. atMost
// limits the virtual time that may pass for the call.
func (c *Calls) Begin(atMost time.Duration) (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	deadline := time.Now().Add(atMost)
	c.mu.deadlines, c.mu.begun = append(c.mu.deadlines, deadline), true
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.IndexFunc(c.mu.deadlines, deadline.Equal)
		c.mu.deadlines = slices.Delete(c.mu.deadlines, i, i+1)
		c.done()
	})
}

// takeNew reports whether a call is open, and one has begun since takeNew was last called.
func (c *Calls) takeNew() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	begun := c.mu.begun
	c.mu.begun = false
	return begun && len(c.mu.deadlines) > 0
}

// Need returns how much time the open calls may need.
func (c *Calls) Need(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.deadlines) == 0 {
		return 0
	}
	return max(0, slices.MaxFunc(c.mu.deadlines, time.Time.Compare).Sub(now))
}
