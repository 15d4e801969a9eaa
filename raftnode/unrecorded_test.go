package raftnode

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// boundMiB is the bound of the WAL on a nearly full disk.
const boundMiB = 4

func useSmallDisk(cfg *Config) { cfg.UnrecordedBytes = func() int64 { return boundMiB << 20 } }

func putMebibyte(ctx context.Context, n *Node) error {
	req := put("k")
	req.Put.Value = make([]byte, 1<<20)
	_, err := n.Propose(ctx, req)
	return err
}

// A leader whose database does not commit lets writes wait at the bound, unless it cannot write records at all.
func TestBoundOfTheLeader(t *testing.T) {
	for _, recordsFail := range []bool{false, true} {
		virtual.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, func(cfg *Config) {
				useSmallDisk(cfg)
				if recordsFail {
					cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error { return syscall.ENOSPC }
				}
			})
			leader := c.leader()
			writes := func() (n int) {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				for n < 3*boundMiB && putMebibyte(ctx, leader.node) == nil {
					n++
				}
				return n
			}
			if n := writes(); n != boundMiB {
				t.Errorf("%d writes were accepted without a commit", n)
			}
			leader.sm.persist()
			if n := writes(); n < boundMiB || (n > boundMiB) != recordsFail {
				t.Errorf("records fail: %t; %d writes were accepted after a commit", recordsFail, n)
			}
		})
	}
}

// A leader whose database never commits applies all entries that there are, so it does not lag. The others must still
// get to continue without it.
func TestLeaderAtItsBoundHandsOver(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var stuck atomic.Uint64
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.UnrecordedBytes = func() int64 {
				if cfg.ID == stuck.Load() {
					return boundMiB << 20
				}
				return 1 << 30
			}
		})
		leader, follower := c.leader(), c.follower()
		stuck.Store(leader.id)
		start := time.Now()
		for written := 0; written < 2*boundMiB; {
			if err := putMebibyte(t.Context(), follower.node); err == nil {
				written++
			} else if time.Since(start) > 2*stayTimeouts*leader.node.cfg.electionTimeout() {
				t.Fatalf("after %d writes and %v: %v", written, time.Since(start), err)
			}
		}
	})
}

// The followers need a snapshot record to accept entries, so they try again soon after a failure.
func TestShortFailureOfSnapshotFilesOnSmallDisks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var full atomic.Bool
		c := newCluster(t, 3, func(cfg *Config) {
			useSmallDisk(cfg)
			cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error {
				if full.Swap(false) {
					return syscall.ENOSPC
				}
				return nil
			}
		})
		leader, needed := c.leader(), c.follower()
		c.halt(1 + 2 + 3 - leader.id - needed.id)
		full.Store(true)
		for i := range 2 * boundMiB {
			start := time.Now()
			if err := putMebibyte(t.Context(), leader.node); err != nil || time.Since(start) > 2*time.Second {
				t.Fatalf("write %d took %v: %v", i, time.Since(start), err)
			}
			time.Sleep(200 * time.Millisecond)
			needed.sm.persist()
			leader.sm.persist()
		}
		if full.Load() {
			t.Error("no snapshot file has failed")
		}
	})
}

// A quiet cluster may take long to reach the last index of a replaced tail. Until then, each append would wait for a
// snapshot record.
func TestReplacedEntriesAreReleased(t *testing.T) {
	var u unrecorded
	add := func(index uint64) { u.add([]*raftpb.Entry{{Index: &index, Data: make([]byte, partBytes)}}) }
	for index := range uint64(100) {
		add(1 + index)
	}
	add(10)
	if u.release(10); u.bytes != 0 {
		t.Errorf("the record covers the whole log, but %d bytes are left", u.bytes)
	}
}

// On a nearly full disk, a member ships no more than fits, however large its window has become.
func TestWindowOnASmallDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, useSmallDisk)
		c.leader().mustPut("a")
		follower := c.follower()
		var shipped atomic.Int64
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetType() == raftpb.MsgProp {
				shipped.Add(int64(bytesOf(m.Entries)))
			}
			return m.GetType() == raftpb.MsgProp
		})
		follower.node.loop.calls.put(func(l *loop) { l.raft.backlog.window = maxWindow })
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		var clients sync.WaitGroup
		for range 2 * boundMiB {
			clients.Go(func() { _ = putMebibyte(ctx, follower.node) }) // none is answered
		}
		time.Sleep(10 * time.Millisecond)
		if got := shipped.Load() >> 20; got != boundMiB/2 {
			t.Errorf("the follower has shipped %d MiB", got)
		}
		clients.Wait()
	})
}

// Calls that time out leave their writes in the queue of a leader that takes no more. An alarm must overtake them.
func TestForwardedAlarmOvertakesWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var crowded atomic.Uint64
		c := newCluster(t, 3, func(cfg *Config) {
			id := cfg.ID
			cfg.UnrecordedBytes = func() int64 {
				if id == crowded.Load() {
					return boundMiB << 20
				}
				return 1 << 30
			}
		})
		leader := c.leader()
		crowded.Store(leader.id)
		follower := c.members[leader.id%3+1].node
		for range 3 * boundMiB {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			_ = putMebibyte(ctx, follower) // only the first ones succeed
			cancel()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}
		if _, err := follower.Propose(ctx, &pb.InternalRaftRequest{Alarm: alarm}); err != nil {
			t.Error(err)
		}
	})
}

// An alarm that is shipped together with writes does not share their lane.
func TestAlarmsAreForwardedSeparately(t *testing.T) {
	data, err := (&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{MemberID: 1}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	alarm, first, last := &raftpb.Entry{Data: data}, &raftpb.Entry{}, &raftpb.Entry{}
	got := separateAlarms(&raftpb.Message{Type: raftpb.MsgProp.Enum(), Entries: []*raftpb.Entry{first, alarm, last}})
	if len(got) != 2 || IsBulk(got[0]) || !slices.Equal(got[1].Entries, []*raftpb.Entry{first, last}) {
		t.Errorf("the messages are %v", got)
	}
}

// A member of the previous release ships an alarm together with writes. Its later disarm must not overtake that alarm.
func TestAlarmsOfOneMemberKeepTheirOrder(t *testing.T) {
	encode := func(action pb.AlarmRequest_AlarmAction) *raftpb.Entry {
		data, err := (&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action}}).MarshalVT()
		if err != nil {
			t.Fatal(err)
		}
		return &raftpb.Entry{Data: data}
	}
	write, alarm, disarm := &raftpb.Entry{}, encode(pb.AlarmRequest_ACTIVATE), encode(pb.AlarmRequest_DEACTIVATE)
	q := newLoopQueues(&lifetime{})
	for _, entries := range [][]*raftpb.Entry{{write, alarm}, {disarm}} {
		if err := q.deliver(t.Context(), &raftpb.Message{Type: raftpb.MsgProp.Enum(), Entries: entries}); err != nil {
			t.Fatal(err)
		}
	}
	var overtaking []*raftpb.Entry
	for len(q.inbox) > 0 {
		overtaking = append(overtaking, (<-q.inbox).Entries...)
	}
	if !slices.Equal(overtaking, []*raftpb.Entry{alarm, disarm}) || len(q.bulk) != 1 {
		t.Errorf("%v overtake %d messages with writes", overtaking, len(q.bulk))
	}
}

// After a change of leader, an alarm still overtakes the writes that were lost together with it.
func TestLostAlarmGoesFirst(t *testing.T) {
	write, alarm, waiting := &proposal{id: 1, clients: true}, &proposal{id: 2}, &proposal{id: 3, clients: true}
	l := &loop{proposals: &proposalQueue{waiting: []*proposal{waiting}}, changes: &confChanges{}}
	l.proposeAgain([]*proposal{write, alarm})
	if !slices.Equal(l.proposals.waiting, []*proposal{alarm, write, waiting}) {
		t.Errorf("the first command is number %d", l.proposals.waiting[0].id)
	}
}
