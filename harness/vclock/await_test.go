package vclock

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A stalled machine does not use up the time that a client has for its answer.
func TestAwaitAfterStall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var resumed time.Time
		Await(t.Context(), time.Second, func() bool {
			if resumed.IsZero() {
				time.Sleep(time.Minute)
				resumed = time.Now()
			}
			return false
		})
		if waited := time.Since(resumed); waited < time.Second-longestGap || waited > time.Second {
			t.Errorf("Await returned %v after the stall, want about %v", waited, time.Second)
		}
	})
}
