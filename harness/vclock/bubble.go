package vclock

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// tickInterval is the interval, in real time, at which virtual time is advanced to match the clock.
	tickInterval = 10 * time.Millisecond
	// After a call has begun, the next quickTicks ticks have the interval quickTick, because the call may be waiting
	// for a short timer.
	quickTick, quickTicks = time.Millisecond, 20
	// longestStep is the longest time that the driver sleeps at once, in virtual time. After each sleep, it executes
	// the functions that have arrived from outside of the bubble.
	longestStep = 10 * time.Second
	// longestLag is the most real time that a fast clock makes up for. After the process was suspended for a night, the
	// members would otherwise race through months.
	longestLag = 5 * time.Second
	// lastSleep is the virtual time that passes after Stop, so that the remaining goroutines can end.
	lastSleep = time.Hour
	// insideBuffer is the maximum number of functions that wait for the driver.
	insideBuffer = 1024
)

// Bubble runs functions in virtual time. The driver, a goroutine inside the bubble, executes them. The first group of
// fields is for goroutines outside of the bubble, and the second group is for the driver.
type Bubble struct {
	inside   chan func() // executed by the driver, in order
	ended    chan struct{}
	realTime bool // see StartInRealTime; the speed then has no effect
	// speed is a copy of the clock's speed for use outside of the bubble, as the bits of a float64.
	speed    atomic.Uint64
	held     atomic.Bool // set while virtual time is stopped; it then passes only for commands
	holders  holders
	sleepers sleepers
	ticking  sync.WaitGroup
	hurry    chan struct{} // asks for quick ticks; goroutines of the bubble may send on it, too
	walkers  atomic.Int64  // see Walk
	stood    atomic.Int64  // counts the ticks for Standstill
	brakes   brakes

	clock clock
	// walkTo is the time up to which a frozen clock runs for Walk.
	walkTo time.Time
	// tasks counts the commands in progress. Time passes as fast as possible while there are any.
	tasks atomic.Int64
	// wake interrupts the driver's sleep, so that time stops as soon as a command or a call has completed.
	wake    chan struct{}
	Calls   Calls
	stopped bool
}

// Start starts a bubble whose virtual time begins at the current real time. The driver first calls initialize, and then
// executes other functions.
func Start(speed float64, initialize func()) *Bubble {
	b := &Bubble{inside: make(chan func(), insideBuffer), ended: make(chan struct{}), hurry: make(chan struct{}, 1)}
	b.speed.Store(math.Float64bits(speed))
	now := time.Now().Round(0)
	go func() {
		defer close(b.ended)
		virtualtime.Run(func() {
			// A bubble starts in the year 2000. Move it to the present, because certificates and tokens have real
			// dates.
			time.Sleep(time.Until(now))
			b.wake = make(chan struct{}, 1)
			b.Calls.done = b.wakeUp
			b.clock.set(speed)
			initialize()
			b.drive()
			// Time stops when this function returns, and Go would then end the program if a goroutine still sleeps.
			time.Sleep(lastSleep)
		})
	}()
	b.ticking.Go(b.tick)
	return b
}

// StartInRealTime returns a substitute for a bubble, whose driver only executes functions.
func StartInRealTime() *Bubble {
	b := &Bubble{inside: make(chan func(), insideBuffer), ended: make(chan struct{}), realTime: true}
	b.Calls.done = b.wakeUp
	go func() {
		defer close(b.ended)
		for !b.stopped {
			(<-b.inside)()
		}
	}()
	return b
}

// drive executes the functions that arrive from outside of the bubble, and lets time pass, until stopped is set.
func (b *Bubble) drive() {
	settled := false
	for !b.stopped {
		var f func()
		if settled && !b.mustPass() {
			if b.clock.speed > 0 && b.Calls.takeNew() {
				routine.Signal(b.hurry)
			}
			// Virtual time stands still while the driver waits for a function from outside of the bubble.
			f = <-b.inside
		} else {
			select {
			case f = <-b.inside:
			default:
			}
		}
		for f != nil && !b.stopped {
			f()
			select {
			case f = <-b.inside:
			default:
				f = nil
			}
		}
		settled = b.pass()
	}
}

// mustPass reports whether virtual time has to advance now. Real time never stops, so virtual time is always a little
// behind. Unless a command runs, mustPass ignores a lag of less than a millisecond, so that the driver can rest.
func (b *Bubble) mustPass() bool {
	if b.Braking() {
		return b.due(time.Now()) > time.Millisecond
	}
	return b.tasks.Load() > 0 || b.due(time.Now()) > min(time.Duration(b.clock.speed*float64(time.Millisecond)), longestStep-1)
}

// due returns how much time may pass now, at most longestStep.
func (b *Bubble) due(now time.Time) time.Duration {
	if b.Braking() {
		b.clock.set(b.clock.speed) // a running clock must not make up for a stall afterwards
		return min(b.brakes.allowed(now), b.unbraked(now))
	}
	return b.unbraked(now)
}

func (b *Bubble) unbraked(now time.Time) time.Duration {
	switch {
	case b.tasks.Load() > 0:
		return longestStep
	case b.held.Load():
		return 0
	case b.clock.speed == 0:
		return min(max(b.Calls.Need(now), b.walkTo.Sub(now)), longestStep)
	}
	return min(b.clock.behind(now), longestStep)
}

// pass sleeps for the time that may pass now, but at least for a nanosecond. If it returns true, all other goroutines
// are blocked until more time passes or something happens outside of the bubble.
func (b *Bubble) pass() bool {
	timer := time.NewTimer(max(b.due(time.Now()), time.Nanosecond))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-b.wake:
		return false
	}
}

// wakeUp ends the driver's sleep. Only goroutines of the bubble may call it.
func (b *Bubble) wakeUp() { routine.Signal(b.wake) }

// Do makes the driver execute f, and does not wait for the result. The function f must not block. Do returns false if
// the bubble has ended.
func (b *Bubble) Do(f func()) bool {
	select {
	case b.inside <- f:
		return true
	case <-b.ended:
		return false
	}
}

// Run executes f on a new goroutine in the bubble, and blocks until f returns. Meanwhile, virtual time passes as fast
// as possible.
func (b *Bubble) Run(f func()) {
	done := make(chan struct{})
	if b.Do(func() {
		end := b.Rush()
		go func() {
			defer close(done)
			defer end()
			f()
		}()
	}) {
		select {
		case <-done:
		case <-b.ended:
		}
	}
}

// Rush lets virtual time pass as fast as possible until end is called. Only goroutines of the bubble may call both.
func (b *Bubble) Rush() (end func()) {
	b.tasks.Add(1)
	return func() {
		b.tasks.Add(-1)
		b.wakeUp()
	}
}

// Walk lets a frozen clock run at the speed of real time, until end is called or atMost has passed. It is for waits
// during which a client may act or give up. Only goroutines of the bubble may call both.
func (b *Bubble) Walk(atMost time.Duration) (end func()) {
	b.walkers.Add(1)
	leave := sync.OnceFunc(func() { b.walkers.Add(-1) })
	timer := time.AfterFunc(atMost, leave)
	return func() {
		timer.Stop()
		leave()
	}
}

// Speed returns the number of virtual seconds per second.
func (b *Bubble) Speed() float64 { return math.Float64frombits(b.speed.Load()) }

// RealTime reports whether b comes from StartInRealTime.
func (b *Bubble) RealTime() bool { return b.realTime }

// Frozen reports whether time passes only for commands and for open calls.
func (b *Bubble) Frozen() bool { return !b.realTime && b.Speed() == 0 }

// Standstill returns the total real time for which the clock was frozen outside of commands and walks. It omits the
// time in which this process could not run.
func (b *Bubble) Standstill() time.Duration { return time.Duration(b.stood.Load()) * tickInterval }

// Ended returns a channel that is closed when the bubble has ended.
func (b *Bubble) Ended() <-chan struct{} { return b.ended }

// SetSpeed changes the speed of the clock, and lets time run if it was held.
func (b *Bubble) SetSpeed(speed float64) {
	b.free()
	b.speed.Store(math.Float64bits(speed))
	b.Do(func() { b.clock.set(speed) })
}

// Release ends all holds, so that virtual time follows the clock again.
func (b *Bubble) Release() {
	b.free()
	b.follow()
}

// follow makes virtual time follow the clock again, starting from the current virtual time.
func (b *Bubble) follow() { b.Do(func() { b.clock.set(b.clock.speed) }) }

// tick wakes the driver regularly, unless the clock stands still.
func (b *Bubble) tick() {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for quick := 0; ; {
		select {
		case <-b.hurry:
			if quick <= 0 {
				ticker.Reset(quickTick)
			}
			quick = quickTicks
			b.Do(func() {})
		case <-ticker.C:
			b.wakeSleepers()
			if b.Frozen() && b.walkers.Load() == 0 && b.tasks.Load() == 0 {
				b.stood.Add(1)
			}
			if quick--; quick == 0 {
				ticker.Reset(tickInterval)
			}
			if b.Speed() > 0 && len(b.inside) == 0 {
				b.Do(func() {})
			} else if b.walkers.Load() > 0 {
				b.Do(func() { b.walkTo = time.Now().Add(tickInterval) })
			} else if b.brakes.applied() && len(b.inside) == 0 {
				b.Do(func() {})
			}
		case <-b.ended:
			return
		}
	}
}

// Stop ends the bubble once all of its goroutines have ended.
func (b *Bubble) Stop() {
	b.Do(func() { b.stopped = true })
	<-b.ended
	b.ticking.Wait()
}

// clock converts real time to virtual time. The driver owns it.
type clock struct {
	speed float64
	// The clock counts from this moment, given in virtual time and in real time.
	virtual time.Time
	real    time.Duration
}

// set changes the speed. The clock continues from the current virtual time.
func (c *clock) set(speed float64) { *c = clock{speed, time.Now(), virtualtime.Real()} }

// behind returns how far virtual time is behind the clock. If a command has moved virtual time ahead of the clock,
// behind sets the clock to virtual time and returns 0. It does the same if a fast clock is more than longestLag ahead.
func (c *clock) behind(now time.Time) time.Duration {
	real := virtualtime.Real()
	behind := c.virtual.Add(time.Duration(float64(real-c.real) * c.speed)).Sub(now)
	if behind < 0 || c.speed > 1 && float64(behind)/c.speed > float64(longestLag) {
		c.virtual, c.real = now, real
		return 0
	}
	return behind
}
