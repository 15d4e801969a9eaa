package vclock

import (
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// longestStall limits how long virtual time stands still for a brake, in real time.
	longestStall = 10 * time.Second
	// usualLag is how far virtual time may be behind a brake only because the machine is busy.
	usualLag = 500 * time.Millisecond
)

// Brake ties virtual time to the clock of a program outside of the bubble. Both clocks count from the same event.
// Virtual time stands still while it is ahead of that clock, and jumps while it is behind.
type Brake struct {
	// Virtual and Real are the time of the event on both clocks.
	Virtual time.Time
	Real    time.Duration
	// LongestJump limits each jump. The program may have been stopped by a debugger.
	LongestJump time.Duration
}

// lag returns how far virtual time is behind the brake. It first moves the event, to keep the result within its limits.
func (b *Brake) lag(now time.Time) time.Duration {
	actual := virtualtime.Real() - b.Real - now.Sub(b.Virtual)
	limited := max(-longestStall, min(actual, b.LongestJump))
	b.Real += actual - limited
	return limited
}

// brakes has the brakes that have not been released.
type brakes struct {
	sync.Mutex
	all map[*Brake]bool
}

func (b *brakes) applied() bool {
	b.Lock()
	defer b.Unlock()
	return len(b.all) > 0
}

// allowed returns how much time all brakes let pass now, at most longestStep.
func (b *brakes) allowed(now time.Time) time.Duration {
	b.Lock()
	defer b.Unlock()
	least := longestStep
	for brake := range b.all {
		least = min(least, brake.lag(now))
	}
	return max(least, 0)
}

// Apply applies a brake until release is called. It acts during commands, and while a frozen clock runs for a call. It
// has no effect under a hold, or on a running clock between commands. Only goroutines of the bubble may call both
// functions, and the following methods.
func (b *Bubble) Apply(brake Brake) (release func()) {
	b.brakes.Lock()
	defer b.brakes.Unlock()
	if b.brakes.all == nil {
		b.brakes.all = map[*Brake]bool{}
	}
	b.brakes.all[&brake] = true
	b.wakeUp()
	return func() {
		b.brakes.Lock()
		defer b.brakes.Unlock()
		delete(b.brakes.all, &brake)
		routine.Signal(b.hurry) // the driver may be waiting for a tick that only a brake causes
	}
}

// CanBrake reports whether a brake would act at this moment.
func (b *Bubble) CanBrake() bool { return !b.Held() && b.wouldJump() }

func (b *Bubble) wouldJump() bool {
	return b.tasks.Load() > 0 || b.Frozen() && b.Calls.Need(time.Now()) > 0
}

// Braking reports whether a brake acts at this moment.
func (b *Bubble) Braking() bool { return b.brakes.applied() && b.CanBrake() }

// Jumping reports whether virtual time passes faster than real time.
func (b *Bubble) Jumping() bool {
	if b.Braking() {
		return b.brakes.allowed(time.Now()) > usualLag
	}
	return b.wouldJump() || b.Speed() > 1
}
