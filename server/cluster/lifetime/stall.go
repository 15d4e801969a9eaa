package lifetime

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// stallPoll is how often reportStalls checks whether a stall has ended.
const stallPoll = time.Second

// stalledFor returns the duration of an operation if this makes it a stall, and otherwise 0.
func stalledFor(busy, limit time.Duration) time.Duration {
	if busy < limit {
		return 0
	}
	return busy
}

// reportStalls logs the start and the end of each stall with the given messages, until ctx ends.
func reportStalls(ctx context.Context, busyFor func() time.Duration, limit time.Duration, logger *zap.Logger,
	begun, ended string,
) {
	for busy := time.Duration(0); routine.Sleep(ctx, limit-busy) == nil; {
		if busy = busyFor(); busy < limit {
			continue
		}
		began := time.Now().Add(-busy)
		logger.Error(begun, zap.Duration("waited", busy))
		for ; busy >= limit; busy = busyFor() {
			if routine.Sleep(ctx, stallPoll) != nil {
				return
			}
		}
		logger.Info(ended, zap.Duration("took", time.Since(began).Round(stallPoll)))
	}
}
