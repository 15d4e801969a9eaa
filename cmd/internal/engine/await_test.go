package engine

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A stalled machine does not use up the time that a client has for its answer.
func TestAwaitAfterStall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var resumed time.Time
		await(t.Context(), answerTime, func() bool {
			if resumed.IsZero() {
				time.Sleep(time.Minute)
				resumed = time.Now()
			}
			return false
		})
		if waited := time.Since(resumed); waited < answerTime-longestGap || waited > answerTime {
			t.Errorf("await returned %v after the stall, want about %v", waited, answerTime)
		}
	})
}
