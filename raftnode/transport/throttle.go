package transport

import (
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// throttle limits the rate at which a database is sent.
type throttle struct {
	config *Config
	due    time.Time // the time at which the next piece may be sent
}

func newThrottle(config *Config) *throttle { return &throttle{config: config, due: time.Now()} }

// wait blocks until the given number of bytes may be sent. A sender that was slower than the limit may be faster for a while, until it has
// caught up.
func (t *throttle) wait(ctx context.Context, bytes int) error {
	if t.config.SnapshotBytesPerSecond < 0 {
		return nil
	}
	delay := time.Until(t.due)
	needs := float64(bytes) / float64(t.config.SnapshotBytesPerSecond)
	if t.config.Spare != nil {
		needs *= 1 - t.config.Spare()
	}
	t.due = t.due.Add(time.Duration(needs * float64(time.Second)))
	if delay <= 0 {
		return nil
	}
	return routine.Await(ctx, time.After(delay))
}
