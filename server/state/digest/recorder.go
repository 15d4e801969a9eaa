package digest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Recorder keeps the digest for the latest task that compares the members. It is safe for concurrent use.
type Recorder struct {
	latest  atomic.Pointer[recording]
	hashing sync.WaitGroup
}

type recording struct {
	task   uint64
	asked  atomic.Bool   // false if the entry was only applied again, after a start
	done   chan struct{} // closed when the next fields are set
	digest Digest
	err    error
}

// Record must be called on the apply goroutine, right after a task has begun. It does not wait for the hashes.
func (r *Recorder) Record(task *schedulepb.Task, b *backend.Backend, store *mvcc.Store) {
	if task.Kind != schedulepb.Kind_CHECK && task.Kind != schedulepb.Kind_RECOVER {
		return
	}
	next := &recording{task: task.Sequence, done: make(chan struct{}), digest: Digest{
		"revision":           uint64(store.AppliedRevision()),
		"compacted revision": uint64(store.AppliedCompactRevision()),
	}}
	view := b.AppliedView()
	r.latest.Store(next)
	r.hashing.Go(func() {
		defer close(next.done)
		defer view.Close()
		next.err = next.digest.addBuckets(view)
		_ = view.CheckBuckets() // the backend records the damage
	})
}

// Of returns the digest for a task whose beginning this member has applied. The caller must not change it.
func (r *Recorder) Of(ctx context.Context, task uint64) (Digest, error) {
	found := r.latest.Load()
	if found == nil || found.task != task {
		return nil, errors.New("it was started, or received its state, after the comparison had begun")
	}
	found.asked.Store(true)
	if err := routine.Await(ctx, found.done); err != nil {
		return nil, err
	}
	return found.digest, found.err
}

// Confirm must be called when a task has ended. If this member has passed a comparison in it, its data no longer counts
// as merely trusted.
func (r *Recorder) Confirm(end *schedulepb.Finish, b *backend.Backend) {
	found := r.latest.Load()
	if found != nil && found.task == end.Task && found.asked.Load() &&
		end.Outcome.GetResult() == schedulepb.Outcome_DONE {
		b.SetTrusted(false)
	}
}

// Close waits until no digest is being computed.
func (r *Recorder) Close() { r.hashing.Wait() }
