package backend

import (
	"context"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// replayPeriod is a time during which the state is older than it has been before.
type replayPeriod struct{ ended chan struct{} }

// BeginReplay announces that the apply goroutine is about to install an older state with Replace, and to apply the
// later entries again. It must call end when it has done so.
//
// Until then, Flush blocks, and so do snapshots and hashes, because they would lack acknowledged writes. Begin does not
// wait for background work, which cannot proceed during a replay.
func (b *Backend) BeginReplay() (end func()) {
	r := &replayPeriod{ended: make(chan struct{})}
	b.replay.Store(r)
	return func() { close(r.ended) }
}

// running reports whether the replay has not ended yet. r may be nil.
func (r *replayPeriod) running() bool { return r != nil && !routine.Closed(r.ended) }

// await blocks until the replay has ended. r may be nil.
func (r *replayPeriod) await(ctx context.Context) error {
	if !r.running() {
		return nil
	}
	select {
	case <-r.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pinLatest is like pin, but the transaction contains every entry that was applied before the call.
func (b *Backend) pinLatest(ctx context.Context) (*sharedTx, error) {
	for {
		last := b.replay.Load()
		if err := b.AwaitCommits(ctx, b.Flush); err != nil {
			return nil, err
		}
		shared, err := b.pin()
		if err != nil || b.replay.Load() == last {
			return shared, err
		}
		shared.unref() // another replay has begun, perhaps between the flush and the pin
	}
}
