package raftnode

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// writers put distinct keys through all members until they are stopped. The test fails if a put fails or takes longer than limit.
type writers struct {
	c       *cluster
	wg      sync.WaitGroup
	stopped atomic.Bool
	limit   time.Duration

	mu sync.Mutex
	// The following fields are guarded by mu. written contains the keys whose puts succeeded.
	written []string
	slowest time.Duration
}

func startWriters(c *cluster, n int, limit time.Duration) *writers {
	w := &writers{c: c, limit: limit}
	ids := c.ids()
	for i := range n {
		w.wg.Go(func() { w.run(i, c.members[ids[i%len(ids)]]) })
	}
	return w
}

func (w *writers) run(writer int, m *member) {
	for i := 0; !w.stopped.Load(); i++ {
		node := m.running()
		if node == nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		key := fmt.Sprintf("%d/%d", writer, i)
		start := time.Now()
		_, err := node.Propose(w.c.t.Context(), put(key))
		took := time.Since(start)
		if err != nil && !errors.Is(err, ErrStopped) || took > w.limit {
			w.c.t.Errorf("put %s on member %d: %v after %v", key, m.id, err, took)
		}
		w.mu.Lock()
		if w.slowest = max(w.slowest, took); err == nil {
			w.written = append(w.written, key)
		}
		w.mu.Unlock()
		if err != nil {
			// A stopped member returns an error immediately, so pause before the next attempt.
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func (w *writers) halt() {
	w.stopped.Store(true)
	w.wg.Wait()
}

// stop stops the writers, and checks that every member has applied each written key exactly once.
func (w *writers) stop() {
	w.halt()
	w.c.converge(w.written...)
	log := w.c.leader().sm.log()
	slices.Sort(log)
	if once := slices.Compact(slices.Clone(log)); len(once) != len(log) {
		w.c.t.Errorf("%d commands were applied more than once", len(log)-len(once))
	}
	w.c.t.Logf("%d puts, the slowest took %v", len(w.written), w.slowest)
}

// TestWritesWhileLeadershipMoves: commands that followers forward to a leader during a transfer of leadership are not lost.
func TestWritesWhileLeadershipMoves(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a")
		w := startWriters(c, 12, 200*time.Millisecond)
		defer w.halt()
		for i := range 100 {
			time.Sleep(time.Duration(i%7)*300*time.Microsecond + 10*time.Millisecond)
			c.must(c.leader().node.TransferLeadership(t.Context(), c.follower().id))
		}
		w.stop()
	})
}

// TestWritesWhileLeadersStop: the leader transfers leadership and stops. Commands that are on their way to it are lost, and must be
// proposed again.
func TestWritesWhileLeadersStop(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a")
		w := startWriters(c, 12, 200*time.Millisecond)
		defer w.halt()
		stops := 30
		if virtual.RaceDetector {
			stops = 10
		}
		for i := range stops {
			old := c.leader()
			c.must(old.node.TransferLeadership(t.Context(), c.follower().id))
			time.Sleep(time.Duration(i%5) * 300 * time.Microsecond)
			// Save the state. Otherwise the member would replay its log after the restart, and refuse writes until the end of the replay.
			old.sm.persist()
			c.halt(old.id)
			time.Sleep(50 * time.Millisecond)
			c.start(old.id)
			time.Sleep(50 * time.Millisecond)
		}
		w.stop()
	})
}

// TestWritesOutliveFailedTransfer: a leader tries to transfer leadership to a member that does not respond, and remains the leader. It must
// not drop the commands that followers have forwarded during the attempt. The followers would propose them again only in a new term, and no
// new term begins.
func TestWritesOutliveFailedTransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old, f := c.leader(), c.follower()
		f.mustPut("a")
		successor := 1 + 2 + 3 - old.id - f.id
		c.isolate(successor)
		moved := make(chan error, 1)
		go func() { moved <- old.node.TransferLeadership(t.Context(), successor) }()
		synctest.Wait()
		term, start := old.node.Term(), time.Now()
		f.mustPut("b")
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("the put took %v", took)
		}
		if old.node.Term() != term {
			t.Error("the term changed, although the transfer should fail")
		}
		if err := <-moved; !errors.Is(err, ErrTimeoutLeaderTransfer) {
			t.Errorf("transfer of leadership: %v", err)
		}
	})
}
