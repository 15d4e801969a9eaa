package limits

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// rate limits the number of requests per second. Capacity that was not used in the last second can
// be used at once.
type rate struct {
	perSecond atomic.Int64 // 0 means no limit
	// turn is a lock, held by the request that is waiting for credit. The others wait for the lock,
	// and get it in order of arrival. The channel has capacity 1.
	turn chan struct{}
	mu   struct {
		sync.Mutex
		// credit is the number of requests that may pass at once. It can be negative, because
		// requests through other members also use credit.
		credit     float64
		creditTime time.Time
	}
}

func newRate() *rate { return &rate{turn: make(chan struct{}, 1)} }

// set changes the rate. This also affects requests that are already waiting.
func (r *rate) set(perSecond int64) {
	if r.perSecond.Swap(perSecond) == 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.mu.credit, r.mu.creditTime = float64(perSecond), time.Now()
	}
}

// pass blocks until the rate allows the request, or until ctx ends. If the request has to wait,
// pass first calls the function queued. If that returns an error, pass returns it at once.
func (r *rate) pass(ctx context.Context, queued func() error) error {
	if r.perSecond.Load() == 0 {
		return nil
	}
	waits := false
	wait := func() error {
		if waits {
			return nil
		}
		waits = true
		return queued()
	}
	select {
	case r.turn <- struct{}{}:
	default:
		if err := wait(); err != nil {
			return err
		}
		select {
		case r.turn <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() { <-r.turn }()
	for {
		left := r.take()
		if left <= 0 {
			return nil
		}
		if err := wait(); err != nil {
			return err
		}
		if err := routine.Await(ctx, time.After(left)); err != nil {
			return err
		}
	}
}

// take uses the credit for one request and returns 0. If there is not enough credit, it returns the
// time until there is enough.
func (r *rate) take() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	perSecond := r.addLocked(0)
	if perSecond == 0 {
		return 0 // the limit was removed
	}
	if r.mu.credit < 1 {
		return time.Duration((1-r.mu.credit)/perSecond*float64(time.Second)) + 1 // rounded up
	}
	r.mu.credit--
	return 0
}

// add changes the credit by n. A positive n refunds a request that was charged twice or has failed.
// A negative n charges requests that have already passed.
func (r *rate) add(n float64) {
	if r.perSecond.Load() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(n)
}

// addLocked adds n and the credit earned since the last call, and returns the rate. The credit is
// limited to that of one second, both positive and negative. Without the negative limit, a member
// that catches up with the log would apply hours of writes within a moment, and then block its
// clients for a long time.
func (r *rate) addLocked(n float64) (perSecond float64) {
	perSecond = float64(r.perSecond.Load())
	now := time.Now()
	credit := r.mu.credit + n + now.Sub(r.mu.creditTime).Seconds()*perSecond
	r.mu.credit, r.mu.creditTime = min(max(credit, -perSecond), perSecond), now
	return perSecond
}
