package raftnode

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

var showLogs = flag.Bool("logs", false, "log the messages of the members")

// cluster is a group of nodes in this process, with in-memory disks and an in-memory network, in virtual time.
type cluster struct {
	t      *testing.T
	change func(*Config)

	mu sync.Mutex
	// Only the test's own goroutine changes members, so it can read the map without locking mu.
	members map[uint64]*member
	// The following fields are guarded by mu. drop decides which messages are lost. All other messages arrive after delay.
	drop  func(m *raftpb.Message) bool
	delay time.Duration
	sent  map[raftpb.MessageType]int
}

type member struct {
	c    *cluster
	id   uint64
	disk *testfs.Mem
	sm   *machine
	node *Node
	// inbox and bulk are each delivered by a separate goroutine, like the lanes of the real transport.
	inbox, bulk *mailbox[*raftpb.Message]
	stop        chan struct{}
	wg          sync.WaitGroup
	// bytesPerSecond is the speed at which the disk syncs. 0 means no limit.
	bytesPerSecond atomic.Int64
	// syncTime is added to each sync, in nanoseconds.
	syncTime atomic.Int64
}

const testCluster = 0xc1

func newCluster(t *testing.T, voters int, change func(*Config)) *cluster {
	c := &cluster{t: t, members: map[uint64]*member{}, change: change, sent: map[raftpb.MessageType]int{}, delay: time.Millisecond}
	var initial []wal.BootstrapMember
	for id := range uint64(voters) {
		initial = append(initial, wal.BootstrapMember{ID: id + 1, Context: fmt.Appendf(nil, `{"id":%d}`, id+1)})
	}
	for _, b := range initial {
		c.add(b.ID, initial)
	}
	for _, id := range c.ids() {
		c.start(id)
	}
	t.Cleanup(func() {
		for _, id := range c.ids() {
			c.halt(id)
		}
	})
	return c
}

func newMember(c *cluster, id uint64, disk *testfs.Mem) *member {
	return &member{c: c, id: id, disk: disk, inbox: newMailbox[*raftpb.Message](nil), bulk: newMailbox[*raftpb.Message](nil)}
}

func (c *cluster) ids() []uint64 { return slices.Sorted(maps.Keys(c.members)) }

func (c *cluster) add(id uint64, initial []wal.BootstrapMember) {
	m := newMember(c, id, testfs.NewMem())
	md := &walpb.Metadata{NodeID: new(id), ClusterID: new(uint64(testCluster))}
	c.must(wal.Bootstrap(m.disk, "data/wal", md, wal.BootstrapState{Members: initial}))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[id] = m
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) start(id uint64) *Node {
	c.t.Helper()
	m := c.members[id]
	written := 0
	w, rec, err := wal.Open(m.disk, "data/wal", wal.Options{
		SegmentBytes: 64 << 10,
		OnWrite:      func(bytes int, _ time.Duration) { written += bytes },
		OnSync: func(time.Duration) {
			if rate := m.bytesPerSecond.Load(); rate > 0 {
				time.Sleep(time.Duration(written) * time.Second / time.Duration(rate))
			}
			written = 0
			time.Sleep(time.Duration(m.syncTime.Load()))
		},
	})
	c.must(err)
	m.sm = openMachine(c.t, m.disk)
	m.stop = make(chan struct{})
	cfg := Config{
		ID: id, ClusterID: testCluster, WAL: w, Recovered: rec, Applied: m.sm.durable, ConfState: m.sm.saved.Conf,
		StateMachine: m.sm, Transport: m, TickInterval: 100 * time.Millisecond, ElectionTicks: 10, PreVote: true,
		InitialElectionTickAdvance: true, PollAtStart: true, Coalesce: true, Logger: zap.NewNop(),
	}
	if *showLogs {
		cfg.Logger = zaptest.NewLogger(c.t, zaptest.WrapOptions(zap.Fields(zap.Uint64("member", id))))
	}
	if c.change != nil {
		c.change(&cfg)
	}
	m.inbox.take(nil) // messages that arrived while it was down are lost
	m.bulk.take(nil)
	node, err := Start(cfg)
	c.must(err)
	m.setNode(node)
	m.wg.Go(func() { m.deliver(node, m.inbox, m.stop) })
	m.wg.Go(func() { m.deliver(node, m.bulk, m.stop) })
	return node
}

// halt stops a member cleanly. It does nothing if the member is already stopped.
func (c *cluster) halt(id uint64) {
	m := c.members[id]
	if m.node == nil {
		return
	}
	_ = m.node.loop.call(func(l *loop) { l.check(c.t) }) // an error means that the node has already stopped
	m.node.Stop()
	close(m.stop)
	m.wg.Wait()
	m.setNode(nil)
}

// check verifies the documented invariants of the loop and its parts.
func (l *loop) check(t *testing.T) {
	applied, committed := l.indexes.applied.Load(), l.indexes.committed.Load()
	if l.raft.applied > applied || applied > committed {
		t.Errorf("raft's applied index is %d, the node's is %d, the commit index is %d", l.raft.applied, applied, committed)
	}
	if len(l.raft.conf) == 0 || !slices.IsSortedFunc(l.raft.conf, func(a, b confAt) int { return cmp.Compare(a.index, b.index) }) {
		t.Errorf("the configurations are empty or not in order: %v", l.raft.conf)
	}
	if n := len(l.proposals.inFlight); l.cfg.Coalesce && n > maxShipments {
		t.Errorf("%d shipments are in flight, more than %d", n, maxShipments)
	}
	forwarded := 0
	for _, h := range l.proposals.inFlight {
		forwarded += h.bytes
	}
	own, b := 0, &l.raft.backlog
	for _, a := range b.appends {
		own += a.bytes
	}
	if forwarded != l.proposals.inFlightBytes || own != b.own || b.window < minWindow || b.window > maxWindow {
		t.Errorf("forwarded %d bytes, counted %d; appended %d bytes of own commands, counted %d; window %d",
			forwarded, l.proposals.inFlightBytes, own, b.own, b.window)
	}
}

// setNode changes the field node. Only the test's own goroutine calls it, so this goroutine can read the field without the lock. Other
// goroutines must call running instead.
func (m *member) setNode(n *Node) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.node = n
}

func (m *member) running() *Node {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return m.node
}

// crash cuts a member's power. Data that was not synced is lost or torn, depending on the seed.
func (c *cluster) crash(id uint64, seed int64) {
	m := c.members[id]
	m.disk.Crash(seed)
	c.halt(id)
}

func (c *cluster) setDrop(fn func(m *raftpb.Message) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop = fn
}

// isolate cuts each of the given members off from all others.
func (c *cluster) isolate(ids ...uint64) {
	c.setDrop(func(m *raftpb.Message) bool {
		return slices.Contains(ids, m.GetFrom()) || slices.Contains(ids, m.GetTo())
	})
}

func (c *cluster) count(typ raftpb.MessageType) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent[typ]
}

// route delivers a message, unless drop returns true for it. It copies the message by encoding it, so that no memory is shared.
func (c *cluster) route(m *raftpb.Message) {
	b, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	clone := &raftpb.Message{}
	if err := proto.Unmarshal(b, clone); err != nil {
		panic(err)
	}
	c.mu.Lock()
	c.sent[m.GetType()]++
	lost, to := c.drop != nil && c.drop(m), c.members[m.GetTo()]
	c.mu.Unlock()
	if lost || to == nil {
		return
	}
	if IsBulk(m) {
		to.bulk.put(clone)
	} else {
		to.inbox.put(clone)
	}
}

func (m *member) deliver(node *Node, lane *mailbox[*raftpb.Message], stop <-chan struct{}) {
	var batch []*raftpb.Message
	for {
		batch = lane.take(batch)
		if len(batch) > 0 {
			time.Sleep(m.c.delay)
		}
		for _, msg := range batch {
			node.Step(context.Background(), msg)
		}
		if len(batch) > 0 {
			continue
		}
		select {
		case <-lane.wake:
		case <-stop:
			return
		}
	}
}

// Send and the following methods implement Transport for the member's own node.
func (m *member) Send(messages []*raftpb.Message) {
	for _, msg := range messages {
		m.c.route(msg)
	}
}

func (m *member) SendSnapshot(msg *raftpb.Message, s Snapshot) {
	defer s.Close()
	var image bytes.Buffer
	if _, err := s.WriteTo(&image); err != nil {
		panic(err)
	}
	m.c.mu.Lock()
	m.c.sent[raftpb.MsgSnap]++
	lost, to := m.c.drop != nil && m.c.drop(msg), m.c.members[msg.GetTo()]
	m.c.mu.Unlock()
	from := m.running()
	if lost || to == nil || to.running() == nil {
		from.ReportSnapshot(msg.GetTo(), false)
		return
	}
	target := to.running()
	m.wg.Add(1)
	go func() {
		defer m.wg.Done()
		time.Sleep(10 * time.Millisecond)
		file := fmt.Sprintf("data/%016x.snap.db", msg.GetSnapshot().GetMetadata().GetIndex())
		writeFile(to.disk, file, image.Bytes())
		err := target.InstallSnapshot(msg, file)
		from.ReportSnapshot(msg.GetTo(), err == nil || errors.Is(err, ErrSnapshotIgnored))
	}()
}

func (m *member) AddPeer(uint64, []string)     {}
func (m *member) UpdatePeer(uint64, []string)  {}
func (m *member) RemovePeer(uint64)            {}
func (m *member) ActiveSince(uint64) time.Time { return time.Unix(1, 0) }
func (m *member) Close()                       {}

// segments counts the files of a member's log.
func (m *member) segments() (n int) {
	files, err := m.disk.ReadDir("data/wal")
	m.c.must(err)
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".wal") {
			n++
		}
	}
	return n
}

// leader waits until one of the given members, or any running member if none is given, is the leader.
func (c *cluster) leader(among ...uint64) *member {
	c.t.Helper()
	for range 300 {
		for _, id := range c.ids() {
			m := c.members[id]
			if m.node == nil || len(among) > 0 && !slices.Contains(among, id) {
				continue
			}
			if m.node.IsLeader() {
				return m
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.t.Fatal("no leader within 30 s")
	return nil
}

// follower returns a running member that is not the leader.
func (c *cluster) follower() *member {
	lead := c.leader()
	for _, id := range c.ids() {
		if m := c.members[id]; m.node != nil && m != lead {
			return m
		}
	}
	c.t.Fatal("no follower")
	return nil
}

func put(key string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte("v")}}
}

func (m *member) put(key string) (Result, error) {
	return m.node.Propose(context.Background(), put(key))
}

func (m *member) mustPut(keys ...string) {
	m.c.t.Helper()
	for _, key := range keys {
		res, err := m.put(key)
		if err != nil {
			m.c.t.Fatalf("put %s on member %d: %v", key, m.id, err)
		}
		if v, _ := res.Value.(string); !strings.HasPrefix(v, key+"@") {
			m.c.t.Fatalf("put %s on member %d returned the result %v", key, m.id, res)
		}
	}
}

// eventually waits up to 30 s of virtual time until fn returns true.
func (c *cluster) eventually(what string, fn func() bool) {
	c.t.Helper()
	for range 600 {
		if fn() {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	for _, id := range c.ids() {
		if m := c.members[id]; m.node != nil {
			c.t.Logf("member %d: %+v log %v", id, m.node.Status(), m.sm.log())
		}
	}
	c.t.Fatalf("condition not met within 30 s: %s", what)
}

// converge waits until all running members have applied the same commands, including those in want.
func (c *cluster) converge(want ...string) {
	c.t.Helper()
	c.eventually(fmt.Sprintf("all members hold %v", want), func() bool {
		var first []string
		for i, id := range c.ids() {
			m := c.members[id]
			if m.node == nil {
				continue
			}
			log := m.sm.log()
			if first == nil {
				first = log
			}
			if !slices.Equal(log, first) {
				_ = i
				return false
			}
			for _, key := range want {
				if !slices.Contains(log, key) {
					return false
				}
			}
		}
		return true
	})
}
