package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// load is a number of clients that write through one member. Each client pauses between its writes.
type load struct {
	pause   time.Duration
	wg      sync.WaitGroup
	stopped atomic.Bool

	mu sync.Mutex
	// The following fields are guarded by mu.
	written int
	failed  map[string]int // number of failed puts by the text of their error
	slowest time.Duration
}

// maxLoadBytes ends a load whose test expects a slow disk to limit it. If leadership moved to a disk without a limit,
// the load would fill the memory of the machine within a virtual second.
const maxLoadBytes = 128 << 20

func startLoad(m *member, clients, valueBytes int, pause time.Duration) *load {
	l := &load{pause: pause, failed: map[string]int{}}
	for i := range clients {
		l.wg.Go(func() {
			for n := 0; !l.stopped.Load(); n++ {
				l.put(m, fmt.Sprint(m.id, "/", i, "/", n), valueBytes)
				time.Sleep(l.pause)
			}
		})
	}
	return l
}

func (l *load) put(m *member, key string, valueBytes int) {
	start := time.Now()
	_, err := m.node.Propose(context.Background(), putBytes(key, valueBytes))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowest = max(l.slowest, time.Since(start))
	if err != nil {
		l.failed[err.Error()]++
		return
	}
	if l.written++; l.written*valueBytes > maxLoadBytes {
		l.failed["no disk limits the load"]++
		l.stopped.Store(true)
	}
}

// stop ends the load. It fails the test if a put failed or took longer than limit.
func (l *load) stop(t *testing.T, through string, limit time.Duration) {
	t.Helper()
	l.stopped.Store(true)
	l.wg.Wait()
	t.Logf("%d puts through %s, the slowest took %v", l.written, through, l.slowest)
	if len(l.failed) > 0 || l.written == 0 || l.slowest > limit {
		t.Errorf("%d puts through %s succeeded, others failed: %v; the slowest took %v", l.written, through, l.failed, l.slowest)
	}
}

func putBytes(key string, valueBytes int) *pb.InternalRaftRequest {
	req := put(key)
	req.Put.Value = make([]byte, valueBytes)
	return req
}

// inFlight returns the size of the commands that a leader has not applied, including forwarded ones that it has not read yet.
func (m *member) inFlight() (bytes int) {
	m.c.must(m.node.loop.call(func(l *loop) { bytes = l.raft.backlog.bytes }))
	m.bulk.mu.Lock()
	defer m.bulk.mu.Unlock()
	for _, msg := range m.bulk.items {
		if msg.GetType() == raftpb.MsgProp {
			bytes += bytesOf(msg.Entries)
		}
	}
	return bytes
}

// TestSlowLeaderServesItsClients: the leader's disk is slow. Writes that followers forward must neither starve the leader's own clients nor
// accumulate in its memory, and must not delay its heartbeats.
func TestSlowLeaderServesItsClients(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for _, test := range []struct{ bytesPerSecond, writers, valueBytes int }{
		{2 << 20, 1200, 2 << 10},
		{8 << 20, 600, 16 << 10}, // large values, so that an append is always in progress
	} {
		t.Run(fmt.Sprint(test.bytesPerSecond>>20, " MiB per second"), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				lead := c.leader()
				lead.mustPut("a")
				lead.bytesPerSecond.Store(int64(test.bytesPerSecond))
				term := lead.node.Term()
				own := startLoad(lead, 4, test.valueBytes, 0)
				var forwarded []*load
				for _, id := range c.ids() {
					if id != lead.id {
						forwarded = append(forwarded, startLoad(c.members[id], test.writers/2, test.valueBytes, 0))
					}
				}
				most := 0
				for range 40 {
					time.Sleep(100 * time.Millisecond)
					most = max(most, lead.inFlight())
				}
				own.stop(t, "the leader", 4*time.Second)
				for _, l := range forwarded {
					l.stop(t, "a follower", 4*time.Second)
				}
				if lead.node.Term() != term {
					t.Error("leadership was lost")
				}
				// Up to four full windows may be in flight: the leader's own commands, the forwarded commands, and the commands that each
				// of the two followers has just sent.
				if limit := 4*max(minWindow, test.bytesPerSecond/2) + maxMessageBytes; most > limit {
					t.Errorf("up to %d bytes were in flight, more than %d", most, limit)
				}
			})
		})
	}
}

// A disk that needs seconds for one append is slow, but it does not hang.
func TestLargeAppendIsNoHang(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		lead.mustPut("a")
		lead.bytesPerSecond.Store(2 << 20)
		keepsUp := lead.node.KeepsUp()
		keys := []string{"b", "c", "d", "e", "f"}
		c.must(lead.node.loop.call(func(l *loop) {
			for _, key := range keys {
				req := putBytes(key, 700<<10)
				req.Header = &pb.RequestHeader{ID: lead.node.ids.Next()}
				data, err := req.MarshalVT()
				if err = errors.Join(err, l.raft.raw.Propose(data)); err != nil {
					t.Error(err)
				}
			}
		}))
		time.Sleep(3 * time.Second) // the disk needs 1.7 s for these values
		if err := context.Cause(keepsUp); err != nil {
			t.Error(err)
		}
		c.halt(lead.id)
		c.start(lead.id)
		c.converge(keys...)
	})
}

// TestLargeValues: many large values are written at the same time, more than fit into the memory budget.
func TestLargeValues(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &budget{}
		memory.free.Store(4 << 20)
		c := newCluster(t, 3, func(cfg *Config) { cfg.Memory = memory })
		lead := c.leader()
		lead.mustPut("a")
		term := lead.node.Term()
		for _, m := range c.members {
			m.bytesPerSecond.Store(4 << 20)
		}
		load := startLoad(lead, 60, 200<<10, 0)
		time.Sleep(5 * time.Second)
		load.stop(t, "the leader", 7*time.Second)
		if lead.node.Term() != term {
			t.Error("leadership was lost")
		}
	})
}

// budget is a Memory for tests. free is the number of bytes that are left.
type budget struct{ free atomic.Int64 }

func (b *budget) Take(n int64) bool {
	if b.free.Add(-n) >= 0 {
		return true
	}
	b.free.Add(n)
	return false
}

func (b *budget) Give(n int64) { b.free.Add(n) }

// TestCallsWaitForMemory: large commands of clients wait for memory in order of arrival. Other commands do not wait for them.
func TestCallsWaitForMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &budget{}
		c := newCluster(t, 1, func(cfg *Config) { cfg.Memory = memory })
		m := c.members[1]
		large := func(ctx context.Context, key string) error {
			_, err := m.node.Propose(ctx, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: make([]byte, smallBytes)}})
			return err
		}
		start := time.Now()
		if err := large(t.Context(), "a"); !errors.Is(err, ErrTooManyRequests) || time.Since(start) != m.node.cfg.RequestTimeout {
			t.Errorf("without memory: %v after %v", err, time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := large(ctx, "b"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a deadline: %v", err)
		}
		var wg sync.WaitGroup
		later := func(key string) {
			wg.Go(func() { c.must(large(t.Context(), key)) })
			synctest.Wait()
		}
		for i := range 5 {
			later(fmt.Sprint("k", i))
		}
		start = time.Now()
		if _, err := m.node.Propose(t.Context(), &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}); err != nil {
			t.Error(err)
		}
		m.mustPut("small")
		if took := time.Since(start); took > time.Millisecond {
			t.Errorf("small commands took %v", took)
		}
		const room = 3 * smallBytes // enough for one large command at a time
		memory.Give(room)
		later("late")
		wg.Wait()
		if got := fmt.Sprint(m.sm.log()); got != "[ small k0 k1 k2 k3 k4 late]" {
			t.Errorf("commands were applied in the order %v", got)
		}
		if left := memory.free.Load(); left != room {
			t.Errorf("%d bytes of memory are free at the end, want %d", left, room)
		}
	})
}

// TestSmallCommandsWaitOnlyForSmallOnes: a large command waits for memory. Then a small command arrives while the member lags. It must be
// admitted as soon as the member has caught up, although the large command still waits.
func TestSmallCommandsWaitOnlyForSmallOnes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &budget{}
		c := newCluster(t, 1, func(cfg *Config) { cfg.Memory = memory })
		m := c.members[1]
		m.mustPut("a")
		var wg sync.WaitGroup
		admit := func(size int) {
			wg.Go(func() {
				if err := m.node.admission.enter(t.Context(), size); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		admit(smallBytes + 1)
		committed := m.node.indexes.committed.Load()
		m.node.indexes.committed.Store(committed + 2*maxUnapplied)
		admit(1)
		m.node.indexes.committed.Store(committed)
		time.Sleep(time.Second)
		if m.node.admission.small.admitted.Load() != 1 {
			t.Error("the small command is not admitted")
		}
		memory.Give(1 << 20)
		wg.Wait()
	})
}

// TestServersCommandsGoFirst: commands of the server itself, such as revoking an expired lease, do not wait behind clients' large values.
func TestServersCommandsGoFirst(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		m := c.members[1]
		m.mustPut("a")
		m.bytesPerSecond.Store(1 << 20)
		load := startLoad(m, 50, 100<<10, 0)
		time.Sleep(3 * time.Second)
		start := time.Now()
		if _, err := m.node.Propose(t.Context(), &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}); err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took > 1500*time.Millisecond {
			t.Errorf("the command took %v", took)
		}
		load.stop(t, "the leader", 7*time.Second)
	})
}

// TestVoteOvertakesEntries: a member needs seconds to write its queued entries. It still responds to a candidate right after the current
// sync.
func TestVoteOvertakesEntries(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old, slow := c.leader(), c.follower()
		old.mustPut("a")
		const valueBytes = 1 << 20
		slow.bytesPerSecond.Store(valueBytes)
		for i := range 12 {
			if _, err := old.node.Propose(t.Context(), putBytes(fmt.Sprint("k", i), valueBytes)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(1500 * time.Millisecond)
		answered := make(chan struct{}, 1)
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetType() == raftpb.MsgVoteResp && m.GetFrom() == slow.id {
				answered <- struct{}{}
			}
			return false
		})
		start := time.Now()
		c.must(old.node.TransferLeadership(t.Context(), 1+2+3-old.id-slow.id))
		<-answered
		if took := time.Since(start); took > 1100*time.Millisecond {
			t.Errorf("the response took %v", took)
		}
		slow.bytesPerSecond.Store(0)
		c.converge("a", "k11")
	})
}

// TestHungDisk: the disk of a follower hangs for ten minutes. The leader repeats its appends during this time, and they must not accumulate
// in the follower's memory.
func TestHungDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead, slow := c.leader(), c.follower()
		lead.mustPut("a")
		c.converge("a")
		const valueBytes = 64 << 10
		slow.bytesPerSecond.Store(valueBytes / 600)
		if _, err := lead.node.Propose(t.Context(), putBytes("b", valueBytes)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Minute)
		lead.mustPut("c")
		if n := slow.node.appends.len(); n > maxAppendJobs {
			t.Errorf("%d appends are queued, more than %d", n, maxAppendJobs)
		}
		slow.bytesPerSecond.Store(0)
		time.Sleep(2 * time.Minute)
		c.converge("a", "b", "c")
	})
}

// TestHungDatabase: a follower writes its log, but applies nothing. The others continue, and their entries must not fill its memory.
func TestHungDatabase(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const valueBytes, memoryBytes = 64 << 10, 1 << 20
		c := newCluster(t, 3, func(cfg *Config) { cfg.LogMemoryBytes = memoryBytes })
		lead, slow := c.leader(), c.follower()
		release := slow.sm.setHold()
		var keys []string
		for i := range 4 * memoryBytes / valueBytes {
			keys = append(keys, fmt.Sprint("k", i))
			if _, err := lead.node.Propose(t.Context(), putBytes(keys[i], valueBytes)); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(time.Second)
		if held := slow.node.store.size(); held > 2*memoryBytes {
			t.Errorf("the follower has %d bytes of the log in memory, want about %d", held, memoryBytes)
		}
		release()
		c.converge(keys...)
	})
}

// TestSlowLeaderHandsOver: leadership moves away from a member whose disk is too slow, unless the other members are just as slow.
func TestSlowLeaderHandsOver(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for _, test := range []struct {
		name                string
		leader, others      int64 // bytes per second
		clients, valueBytes int
		pause               time.Duration
		moves               bool
	}{
		// One value fills the window, so each sync takes 0.75 s. From a second on, the leader would be overtaken.
		{"too slow", 400 << 10, 0, 1, 300 << 10, 100 * time.Millisecond, true},
		{"a little slow", 1 << 20, 0, 1, 200 << 10, 400 * time.Millisecond, false},
		{"all are too slow", 100 << 10, 100 << 10, 200, 1 << 10, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				old, f := c.leader(), c.follower()
				old.mustPut("a")
				for _, m := range c.members {
					m.bytesPerSecond.Store(test.others)
				}
				old.bytesPerSecond.Store(test.leader)
				term := old.node.Term()
				load := startLoad(f, test.clients, test.valueBytes, test.pause)
				time.Sleep(20 * time.Second)
				if old.node.Term() != term {
					t.Error("leadership moved within 20 s")
				}
				for range 150 {
					if time.Sleep(100 * time.Millisecond); old.node.Term() != term {
						break
					}
				}
				load.stop(t, "a follower", 7*time.Second)
				if moved := old.node.Term() != term; moved != test.moves {
					t.Errorf("leadership moved: %t, want %t", moved, test.moves)
				}
			})
		})
	}
}
