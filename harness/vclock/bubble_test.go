package vclock

import (
	"testing"
	"time"
)

// TestDriverRestsDuringACall checks that the driver does not chase a running clock while a call is open.
func TestDriverRestsDuringACall(t *testing.T) {
	b := Start(1, func() {})
	defer b.Stop()
	rests := make(chan bool)
	b.Do(func() {
		defer b.Calls.Begin(CallTime)()
		rested := false
		for i := 0; i < 1000 && !rested; i++ { // a busy machine can delay a single attempt
			b.clock.set(1)
			rested = !b.mustPass()
		}
		rests <- rested
	})
	if !<-rests {
		t.Error("the driver never rests")
	}
}

// Go ends the whole program if a goroutine still sleeps at the end of its bubble.
func TestStopWaitsForSleepers(t *testing.T) {
	b := Start(0, func() {})
	woken := false
	b.Run(func() {
		go func() {
			time.Sleep(time.Minute)
			woken = true
		}()
	})
	b.Stop()
	if !woken {
		t.Error("the goroutine has not ended")
	}
}

func TestClockAfterASuspension(t *testing.T) {
	for _, c := range []struct {
		speed     float64
		suspended time.Duration
		catchesUp bool
	}{
		{720, 8 * time.Hour, false},
		{720, time.Millisecond, true},
		{1, time.Hour, true}, // the clients have seen the same hour pass
	} {
		var k clock
		k.set(c.speed)
		k.real -= c.suspended
		if behind := k.behind(k.virtual); (behind > 0) != c.catchesUp {
			t.Errorf("%+v: the clock makes up for %v", c, behind)
		}
	}
}
