package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestCoalescing blocks the leader's loop, so that commands wait and share one entry.
func TestCoalescing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		sizes := map[int]int{}
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Observer.EntryCoalesced = func(n int) {
				mu.Lock()
				defer mu.Unlock()
				sizes[n]++
			}
		})
		m := c.members[1]
		m.mustPut("warm")
		m.sm.entries = nil
		// Proposals queue up while the loop is blocked.
		busy, release := make(chan struct{}), make(chan struct{})
		m.node.loop.calls.put(func(l *loop) { close(busy); <-release })
		<-busy
		var wg sync.WaitGroup
		results := make([]string, 5)
		for i := range results {
			wg.Go(func() {
				res, err := m.put(fmt.Sprint("k", i))
				if err != nil {
					t.Error(err)
				}
				results[i], _ = res.Value.(string)
			})
			synctest.Wait() // so that the commands arrive in this order
		}
		close(release)
		wg.Wait()
		if want := [][]string{{"k0", "k1", "k2", "k3", "k4"}}; fmt.Sprint(m.sm.entries) != fmt.Sprint(want) {
			t.Errorf("entries %v, want %v", m.sm.entries, want)
		}
		index := m.node.AppliedIndex()
		for i, got := range results {
			if want := fmt.Sprintf("k%d@%d", i, index); got != want {
				t.Errorf("result %d is %q, want %q", i, got, want)
			}
		}
		mu.Lock()
		defer mu.Unlock()
		if sizes[1] != 1 || sizes[5] != 1 {
			t.Errorf("entries by number of commands: %v", sizes)
		}
	})
}

func TestProposalTimeouts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		f.mustPut("a")
		c.isolate(1, 2, 3)
		start := time.Now()
		_, err := f.put("lost") // the follower has not noticed the loss of the leader yet
		if took := time.Since(start); !errors.Is(err, ErrTimeout) || NeverApplied(err) || took < 7*time.Second || took > 7200*time.Millisecond {
			t.Errorf("without a quorum: %v after %v", err, took)
		}
		if _, err := f.put("never proposed"); !errors.Is(err, context.DeadlineExceeded) || !NeverApplied(err) {
			t.Errorf("without a leader: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.node.Propose(ctx, put("lost too")); !errors.Is(err, context.DeadlineExceeded) || NeverApplied(err) {
			t.Errorf("with a deadline: %v", err)
		}
		if n := f.node.waiters.len(); n != 0 {
			t.Errorf("%d proposals are still registered", n)
		}
		c.setDrop(nil)
		f.mustPut("b")
		c.converge("a", "b")
		// Commands whose calls have returned must not be proposed later.
		if log := f.sm.log(); slices.Contains(log, "lost too") || slices.Contains(log, "never proposed") {
			t.Errorf("abandoned commands were applied: %v", log)
		}
	})
}

// A deposed leader has appended a command that no other member received. The command is known to be lost as soon as the
// new leader's first entry is applied, and is then proposed again.
func TestDroppedProposalRepeats(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		old.mustPut("a")
		c.isolate(old.id)
		done := make(chan error, 1)
		go func() { _, err := old.put("dropped"); done <- err }()
		time.Sleep(3 * time.Second)
		c.setDrop(nil)
		c.must(<-done)
		c.converge("a", "dropped")
		if log := old.sm.log(); slices.Contains(log[slices.Index(log, "dropped")+1:], "dropped") {
			t.Errorf("the command was applied twice: %v", log)
		}
	})
}

func TestProposalWaitsForLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		f := c.follower()
		c.halt(old.id)
		time.Sleep(3 * time.Second)
		f.mustPut("a")
		c.converge("a")
	})
}

// TestProposalOfDeposedLeader: a member learns from queued messages that it is no longer the leader. It forwards its waiting commands to
// the new leader. They are not lost, and must not be reported as lost.
func TestProposalOfDeposedLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		old.mustPut("a")
		busy, release := make(chan struct{}), make(chan struct{})
		old.node.loop.calls.put(func(l *loop) { close(busy); <-release; l.drainInbox() })
		<-busy
		time.Sleep(3 * time.Second) // the others elect a new leader, whose messages are queued on the old one
		done := make(chan error, 1)
		go func() { _, err := old.put("handed on"); done <- err }()
		synctest.Wait()
		close(release)
		err := <-done
		c.leader().mustPut("b")
		c.converge("a", "b")
		if applied := slices.Contains(old.sm.log(), "handed on"); err != nil && applied {
			t.Errorf("the command was applied, but its call returned: %v", err)
		}
	})
}

// TestProposalInsideSnapshot: a member receives the state, which may contain a command that it proposed earlier. A later leader's first
// entry therefore does not prove that the command is lost.
func TestProposalInsideSnapshot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.CatchUpEntries, cfg.RequestTimeout = 10, 5, time.Minute
		})
		old := c.leader()
		old.mustPut("a")
		c.setDrop(func(m *raftpb.Message) bool { return m.GetTo() == old.id }) // messages from this member still arrive
		done := make(chan error, 1)
		go func() { _, err := old.put("kept"); done <- err }()
		time.Sleep(10 * time.Millisecond)
		c.isolate(old.id)
		var others []uint64
		for _, id := range c.ids() {
			if id != old.id {
				others = append(others, id)
			}
		}
		lead := c.leader(others...)
		for i := range 40 {
			lead.mustPut(fmt.Sprint("k", i))
		}
		for _, id := range others {
			c.members[id].sm.persist()
		}
		time.Sleep(time.Second)
		c.setDrop(nil)
		c.converge("kept")
		next := others[0]
		if next == lead.id {
			next = others[1]
		}
		c.must(lead.node.TransferLeadership(t.Context(), next))
		c.members[next].mustPut("b")
		c.converge("kept", "b")
		select {
		case err := <-done:
			if errors.Is(err, ErrLeaderChanged) {
				t.Errorf("the command was applied, but its call returned: %v", err)
			}
		case <-time.After(2 * time.Minute):
			t.Error("the call did not return")
		}
		if c.count(raftpb.MsgSnap) == 0 {
			t.Error("the state was not sent")
		}
	})
}

// TestAbandonedProposalsAreForgotten: without a leader, commands are not passed to raft. Those whose calls have returned must
// not accumulate in the queue.
func TestAbandonedProposalsAreForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.isolate(1, 2, 3)
		time.Sleep(3 * time.Second)
		for range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := f.node.Propose(ctx, put("x")); err == nil {
				t.Error("a command was applied without a quorum")
			}
			cancel()
		}
		time.Sleep(200 * time.Millisecond)
		waiting := 0
		c.must(f.node.loop.call(func(l *loop) { waiting = len(l.proposals.waiting) }))
		if waiting != 0 {
			t.Errorf("%d abandoned commands are still queued", waiting)
		}
	})
}

// callContext has a method AfterFunc, like the context of a gRPC call.
type callContext struct {
	context.Context
	attached int
}

func (c *callContext) AfterFunc(f func()) (stop func() bool) {
	c.attached++
	detach := context.AfterFunc(c.Context, f)
	return func() bool {
		c.attached--
		return detach()
	}
}

// TestCanceledCalls: a call returns as soon as its context ends, and leaves nothing attached to the context. If the context has ended
// before the call, the command is not proposed.
func TestCanceledCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		only := c.leader()
		only.mustPut("a")
		limited, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		ctx, start := &callContext{Context: limited}, time.Now()
		release := only.sm.setHold()
		_, err := only.node.Propose(ctx, put("b"))
		if took := time.Since(start); err != context.DeadlineExceeded || took != time.Millisecond || ctx.attached != 0 {
			t.Errorf("after %v, the error is %v, and %d functions are attached", took, err, ctx.attached)
		}
		release()
		if _, err := only.node.Propose(ctx, put("never")); err != context.DeadlineExceeded {
			t.Errorf("with a context that has ended, the error is %v", err)
		}
		only.mustPut("c")
		c.converge("a", "b", "c")
	})
}

// TestCrowd: calls stop yielding when their commands have been arriving alone, and begin again as soon as two commands share a shipment.
func TestCrowd(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		only := newCluster(t, 1, nil).leader()
		for range loneShipments {
			only.mustPut("a")
		}
		if !only.node.loop.crowd.arrivesAlone() {
			t.Error("the calls of a single client still yield")
		}
		only.bytesPerSecond.Store(1 << 10) // the first command keeps the log busy until the others have arrived
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { only.mustPut("b") })
		}
		calls.Wait()
		if only.node.loop.crowd.arrivesAlone() {
			t.Error("the calls of concurrent clients do not yield")
		}
	})
}

// TestAbandonedShipmentsFreeTheirPlace: a follower has at most maxShipments shipments in flight. A shipment whose call has returned must
// free its place immediately. Otherwise the next command would wait for a tick.
func TestAbandonedShipmentsFreeTheirPlace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		f.mustPut("a")
		for range maxShipments {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := f.node.Propose(ctx, put("x")); err == nil {
				t.Error("a command was applied within 1 ms")
			}
			cancel()
		}
		start := time.Now()
		f.mustPut("b")
		if took := time.Since(start); took > 20*time.Millisecond {
			t.Errorf("the next command took %v", took)
		}
	})
}

// TestProposeAsLeader: a command that only the leader of a term may issue is not forwarded, and not proposed in a later term.
func TestProposeAsLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead, f := c.leader(), c.follower()
		term := lead.node.LeadingTerm()
		if term == 0 || f.node.LeadingTerm() != 0 {
			t.Fatalf("leading terms %d and %d", term, f.node.LeadingTerm())
		}
		if _, err := lead.node.ProposeAsLeader(t.Context(), term, put("a")); err != nil {
			t.Error(err)
		}
		if _, err := f.node.ProposeAsLeader(t.Context(), term, put("b")); !errors.Is(err, ErrNotLeader) {
			t.Errorf("on a follower: %v", err)
		}
		c.must(lead.node.TransferLeadership(t.Context(), f.id))
		c.must(f.node.TransferLeadership(t.Context(), lead.id))
		if lead.node.LeadingTerm() <= term {
			t.Errorf("leads again in term %d, after %d", lead.node.LeadingTerm(), term)
		}
		if _, err := lead.node.ProposeAsLeader(t.Context(), term, put("c")); !errors.Is(err, ErrNotLeader) {
			t.Errorf("in an earlier term: %v", err)
		}
		c.converge("a")
		if got := lead.sm.log(); !slices.Equal(got, []string{"a"}) {
			t.Errorf("applied %v, want [a]", got)
		}
	})
}

// TestUnanswered: the result of a command is needed only on the member whose client waits for it.
func TestUnanswered(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		from := c.members[1]
		from.mustPut("k")
		time.Sleep(time.Second)
		for id, m := range c.members {
			m.sm.mu.Lock()
			if got, want := m.sm.answered["k"], id == 1; got != want {
				t.Errorf("member %d: answered %v, want %v", id, got, want)
			}
			m.sm.mu.Unlock()
		}
	})
}

// TestDiscard: if a call returns while its command is being applied, the result is discarded.
func TestDiscard(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newCluster(t, 1, nil).members[1]
		m.mustPut("taken")
		before := m.sm.discarded.Load()
		release := m.sm.setHold()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := m.node.Propose(ctx, put("left")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("put with a deadline: %v", err)
		}
		release()
		m.mustPut("last")
		if got := m.sm.discarded.Load() - before; got != 1 {
			t.Errorf("%d results were discarded, want 1", got)
		}
	})
}

// TestProposalDuringStop: a proposal may be admitted before the node stops, and be added after the node has answered all others.
func TestProposalDuringStop(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		node := c.leader().node
		c.halt(1)
		p := node.newProposal(1, nil, time.Now())
		node.waiters.add(p)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := node.await(ctx, p, node.submit); !errors.Is(err, ErrStopped) {
			t.Errorf("got %v, want ErrStopped", err)
		}
	})
}
