package simulation

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The history accepts any timeout, because a fault may have caused it. So it cannot show that a member drops a request.
// The steps in this file heal all faults, and then accept no error.

// maintainUnnoticed runs maintenance on a healthy cluster. No request of a client may fail meanwhile.
func (r *run) maintainUnnoticed(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	switch r.rng.IntN(4) {
	case 0:
		r.expectAnswers("all members defragment", r.defragmentAll)
	case 1:
		r.expectAnswers(m.Name+" becomes the leader", func() { r.passLeadership(m) })
	case 2:
		r.expectAnswers("the history is compacted", func() {
			if rev := r.load.Watched(); rev >= 2 {
				r.load.Compact(0, rev)
			}
		})
	case 3:
		r.expectAnswers(m.Name+" sends a snapshot", func() { r.must(saveSnapshot(r.t.Context(), m.Client())) })
	}
}

func saveSnapshot(ctx context.Context, client *clientv3.Client) error {
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	_, err = io.Copy(io.Discard, stream)
	return err
}

// expectAnswers sends requests to all voters while work runs, and fails the test if one of them fails. Each voter gets
// several at the same moment, so that they share entries and read indexes.
func (r *run) expectAnswers(situation string, work func()) {
	r.note("no request may fail while %s", situation)
	var ended atomic.Bool
	var callers sync.WaitGroup
	defer callers.Wait()
	defer ended.Store(true)
	for _, m := range r.up() {
		if !m.IsVoter() {
			continue
		}
		for range 3 {
			callers.Go(func() {
				for again := true; again && !r.t.Failed(); again = !ended.Load() {
					if err := writeAndRead(r.t.Context(), m); err != nil { // the member has its own timeout
						r.t.Errorf("without any fault, %s has failed while %s: %v", m.Name, situation, err)
					}
					time.Sleep(2 * r.pace.heartbeat) // without a pause, virtual time might never advance
				}
			})
		}
	}
	work()
}

func writeAndRead(ctx context.Context, m *cluster.Member) error {
	if _, err := m.Client().Grant(ctx, 1); err != nil { // a put would have to be in the history
		return fmt.Errorf("a write: %w", err)
	}
	if _, err := m.Client().Get(ctx, "k0"); err != nil {
		return fmt.Errorf("a read: %w", err)
	}
	return nil
}
