package auth

import (
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// hashers limits the number of passwords that are hashed concurrently. Waiting callers proceed in the order of their calls.
type hashers struct {
	// atOnce returns the limit, which may change.
	atOnce func() int

	mu struct {
		sync.Mutex
		busy    int
		waiting []chan struct{} // each is closed when its caller may proceed
	}
}

// passwordsAtOnce returns the number of passwords that this process may hash concurrently. It leaves one processor for the
// rest of the server.
func passwordsAtOnce() int { return max(1, runtime.GOMAXPROCS(0)-1) }

// begin blocks until the caller may hash a password, or ctx is done. If it returns nil, the caller must call end.
func (h *hashers) begin(ctx context.Context) error {
	h.mu.Lock()
	if len(h.mu.waiting) == 0 && h.mu.busy < h.atOnce() {
		h.mu.busy++
		h.mu.Unlock()
		return nil
	}
	turn := make(chan struct{})
	h.mu.waiting = append(h.mu.waiting, turn)
	h.mu.Unlock()
	if routine.Await(ctx, turn) == nil {
		return nil
	}
	h.mu.Lock()
	at := slices.Index(h.mu.waiting, turn)
	if at >= 0 {
		h.mu.waiting = slices.Delete(h.mu.waiting, at, at+1)
	}
	h.mu.Unlock()
	if at < 0 {
		h.end() // begin was allowed to proceed at the moment at which ctx ended
	}
	return ctx.Err()
}

func (h *hashers) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.busy--
	for len(h.mu.waiting) > 0 && h.mu.busy < h.atOnce() {
		close(h.mu.waiting[0])
		h.mu.waiting = h.mu.waiting[1:]
		h.mu.busy++
	}
}
