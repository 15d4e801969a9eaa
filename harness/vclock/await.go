package vclock

import (
	"context"
	"time"
)

// longestGap limits how much one interval between two checks counts towards the limit of Await. A longer interval means
// that the machine has stalled, and so the client probably could not run either.
const longestGap = 100 * time.Millisecond

// Await blocks until condition returns true, limit has passed in real time, or ctx has ended.
func Await(ctx context.Context, limit time.Duration, condition func() bool) {
	for last := time.Now(); !condition() && limit > 0 && ctx.Err() == nil; {
		time.Sleep(time.Millisecond)
		now := time.Now()
		limit, last = limit-min(now.Sub(last), longestGap), now
	}
}
