package rpc

import (
	"context"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// cutAfterTimeouts is the number of election timeouts without a leader after which streams that require a leader are closed.
const cutAfterTimeouts = 3

// leaderWatch closes the streams that require a leader after three election timeouts without one (cutAfterTimeouts).
// One goroutine checks for a leader on behalf of all these streams. When the last stream ends, leave stops the
// goroutine and waits for it.
type leaderWatch struct {
	hasLeader       func() bool
	electionTimeout time.Duration

	mu struct {
		sync.Mutex
		streams map[*context.CancelCauseFunc]struct{}
		checks  *routine.Loop // nil if there are no streams
	}
}

func newLeaderWatch(hasLeader func() bool, electionTimeout time.Duration) *leaderWatch {
	w := &leaderWatch{hasLeader: hasLeader, electionTimeout: electionTimeout}
	w.mu.streams = make(map[*context.CancelCauseFunc]struct{})
	return w
}

// join adds a stream. The returned context is canceled with raftnode.ErrNoLeader when the stream must be closed. The
// returned function must be called when the stream has ended.
func (w *leaderWatch) join(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.streams[&cancel] = struct{}{}
	if w.mu.checks == nil {
		w.mu.checks = new(routine.Loop)
		w.mu.checks.Start(w.run)
	}
	return ctx, func() { w.leave(&cancel) }
}

func (w *leaderWatch) leave(cancel *context.CancelCauseFunc) {
	(*cancel)(nil)
	w.mu.Lock()
	delete(w.mu.streams, cancel)
	if len(w.mu.streams) > 0 {
		w.mu.Unlock()
		return
	}
	checks := w.mu.checks
	w.mu.checks = nil
	w.mu.Unlock()
	checks.Stop()
}

func (w *leaderWatch) run(ctx context.Context) {
	for missed := 0; routine.Sleep(ctx, w.electionTimeout) == nil; {
		if w.hasLeader() {
			missed = 0
			continue
		}
		missed++
		if missed >= cutAfterTimeouts {
			w.cut()
		}
	}
}

func (w *leaderWatch) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for cancel := range w.mu.streams {
		(*cancel)(raftnode.ErrNoLeader)
	}
}
