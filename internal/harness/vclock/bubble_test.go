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
