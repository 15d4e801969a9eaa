package backend

import (
	"context"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// defragSlot ensures that only one defragmentation runs at a time, and lets other calls cancel it.
type defragSlot struct {
	mu struct {
		sync.Mutex
		cancel context.CancelCauseFunc // nil if no defragmentation is running
		done   chan struct{}
	}
}

func (s *defragSlot) begin(ctx context.Context) (_ context.Context, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.cancel != nil {
		return nil, nil, ErrBusy
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	s.mu.cancel, s.mu.done = cancel, done
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		cancel(nil)
		s.mu.cancel = nil
		close(done)
	}, nil
}

// awaitEnd waits for the end of the running defragmentation, if any.
func (s *defragSlot) awaitEnd(ctx context.Context) error {
	s.mu.Lock()
	done := s.mu.done
	s.mu.Unlock()
	if done == nil {
		return nil
	}
	return routine.Await(ctx, done)
}

// takeOver cancels the running defragmentation, if any, and waits for its end. No other
// defragmentation can start until release is called.
func (s *defragSlot) takeOver(ctx context.Context, why error) (release func(), err error) {
	for {
		if _, release, err = s.begin(ctx); err == nil {
			return release, nil
		}
		s.mu.Lock()
		cancel, done := s.mu.cancel, s.mu.done
		s.mu.Unlock()
		if cancel == nil {
			continue
		}
		cancel(why)
		select {
		case <-done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
