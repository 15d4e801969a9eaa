package pace

import (
	"sync"
	"sync/atomic"
	"time"
)

// rateMemory is the time over which a rate is averaged.
const rateMemory = 250 * time.Millisecond

// rate measures how fast a sum grows. Adding to the sum takes no lock.
type rate struct {
	sum atomic.Int64

	mu struct {
		sync.Mutex
		perSecond float64
		// The time and the sum at the last reading.
		at  time.Time
		sum int64
	}
}

func (r *rate) perSecond() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, sum := time.Now(), r.sum.Load()
	since := now.Sub(r.mu.at)
	span := max(since, rateMemory)
	r.mu.perSecond = (r.mu.perSecond*(span-since).Seconds() + float64(sum-r.mu.sum)) / span.Seconds()
	r.mu.at, r.mu.sum = now, sum
	return r.mu.perSecond
}
