package raftnode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestStaleLeaderDoesNotAnswerReads(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		old.mustPut("a")
		c.checkReadWaits(old)
	})
}

// TestStaleLeaderDoesNotAnswerOthers: a stale leader must not answer another member's request on its own, unless the two members form a
// majority.
func TestStaleLeaderDoesNotAnswerOthers(t *testing.T) {
	t.Run("of five", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			c := newCluster(t, 5, nil)
			old := c.leader()
			old.mustPut("a")
			c.checkReadWaits(c.follower(), old)
		})
	})
	t.Run("to a learner", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			old := c.leader()
			old.mustPut("a")
			c.add(4, nil)
			old.mustChange(change(raftpb.ConfChangeAddLearnerNode, 4, ""))
			c.start(4)
			c.checkReadWaits(c.members[4], old)
		})
	})
}

// checkReadWaits checks that a read does not return stale data. The command "a" must already have been proposed. checkReadWaits cuts off
// the reader together with its companions, and writes "b" to the rest of the cluster. The read must wait until the reader has "b".
func (c *cluster) checkReadWaits(reader *member, companions ...*member) {
	c.t.Helper()
	c.converge("a")
	cutOff := []uint64{reader.id}
	for _, m := range companions {
		cutOff = append(cutOff, m.id)
	}
	isCutOff := func(id uint64) bool { return slices.Contains(cutOff, id) }
	c.setDrop(func(m *raftpb.Message) bool { return isCutOff(m.GetFrom()) != isCutOff(m.GetTo()) })
	done := make(chan error, 1)
	go func() { done <- reader.node.LinearizableRead(c.t.Context()) }()
	c.leader(slices.DeleteFunc(c.ids(), isCutOff)...).mustPut("b")
	select {
	case err := <-done:
		c.t.Fatalf("the read returned on a stale leader: %v", err)
	default:
	}
	c.setDrop(nil)
	c.must(<-done)
	if got := reader.sm.log(); !slices.Contains(got, "b") {
		c.t.Errorf("the read returned before b was applied: %v", got)
	}
}

// TestFollowerReadTakesOneExchange: in a cluster of three, the leader and the member that reads already form a majority. So the leader
// answers without asking the third member.
func TestFollowerReadTakesOneExchange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.leader().mustPut("a")
		c.converge("a")
		start := time.Now()
		if err := f.node.LinearizableRead(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 2*c.delay {
			t.Errorf("the read took %v; a message takes %v", took, c.delay)
		}
	})
}

// A leader knows that it is up to date only together with another voter, and once it has applied what is committed.
func TestIsUpToDate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, follower := c.leader(), c.follower()
		c.add(4, nil)
		leader.mustChange(change(raftpb.ConfChangeAddLearnerNode, 4, ""))
		c.start(4)
		leader.mustPut("a")
		c.converge("a")
		check := func(what string, m *member, with uint64, want bool) {
			t.Helper()
			synctest.Wait()
			if got := m.node.IsUpToDate(with); got != want {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		check("the leader with a follower", leader, follower.id, true)
		check("the leader alone", leader, raft.None, false)
		check("the leader with itself", leader, leader.id, false)
		check("the leader with a learner", leader, 4, false)
		check("a follower with the leader", follower, leader.id, false)

		release := leader.sm.setHold()
		follower.mustPut("b")
		check("before the leader has applied an acknowledged write", leader, follower.id, false)
		release()
		check("afterwards", leader, follower.id, true)

		c.must(leader.node.TransferLeadership(t.Context(), follower.id))
		check("the former leader", leader, follower.id, false)
	})
}

// The commit index of a new leader may lack writes that its predecessor has acknowledged. A follower's word does not
// make up for that.
func TestNewLeaderIsNotUpToDate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old, next := c.leader(), c.follower()
		old.mustPut("a")
		c.converge("a")
		c.setDrop(func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgAppResp && m.GetTo() == next.id })
		c.must(old.node.TransferLeadership(t.Context(), next.id))
		if synctest.Wait(); next.node.IsUpToDate(old.id) {
			t.Error("the leader is up to date before it has committed an entry of its term")
		}
		c.setDrop(nil)
		next.mustPut("b")
		if synctest.Wait(); !next.node.IsUpToDate(old.id) {
			t.Error("the leader is not up to date after a write")
		}
	})
}

// IsUpToDate relies on this: when the vote of a member leaves, it names the former leader no more, and that leader has
// stopped counting itself.
func TestVoterHasForgottenItsLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old, next := c.leader(), c.follower()
		old.mustPut("a")
		c.converge("a")
		nodes := map[uint64]*Node{}
		for id, m := range c.members {
			nodes[id] = m.node
		}
		var seen atomic.Int32
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetType() == raftpb.MsgVote || m.GetType() == raftpb.MsgVoteResp {
				seen.Add(1)
				if n := nodes[m.GetFrom()]; n.Lead() == old.id || m.GetFrom() == old.id && n.IsUpToDate(next.id) {
					t.Errorf("%d has sent %v, and still relies on the former leader", m.GetFrom(), m.GetType())
				}
			}
			return false
		})
		c.must(old.node.TransferLeadership(t.Context(), next.id))
		if synctest.Wait(); seen.Load() != 4 {
			t.Errorf("%d messages of the election, want two requests and two votes", seen.Load())
		}
	})
}

func TestIsMajority(t *testing.T) {
	for _, test := range []struct {
		voters []uint64
		a, b   uint64
		want   bool
	}{
		{[]uint64{1, 2}, 1, 2, true},
		{[]uint64{1, 2, 3}, 3, 1, true},
		{[]uint64{1, 2, 3}, 1, 1, false},
		{[]uint64{1, 2, 3}, 1, 4, false},
		{[]uint64{1, 2, 3, 4}, 1, 2, false},
	} {
		if got := isMajority(test.voters, test.a, test.b); got != test.want {
			t.Errorf("isMajority(%v, %d, %d) = %v", test.voters, test.a, test.b, got)
		}
	}
}

// In a joint configuration, a majority of the new voters does not show that the leader still leads.
func TestOutgoingVotersAreAsked(t *testing.T) {
	storage := raft.NewMemoryStorage()
	if err := storage.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: []uint64{1}},
	}}); err != nil {
		t.Fatal(err)
	}
	raw, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxInflightMsgs: 1, MaxSizePerMsg: 1 << 20,
		Logger: newRaftLogger(zap.NewNop()),
	})
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Campaign()
	raw.Advance(raw.Ready()) // counts the own vote
	status := raw.BasicStatus()
	if err != nil || status.RaftState != raft.StateLeader {
		t.Fatalf("the member is %v: %v", status.RaftState, err)
	}
	for _, outgoing := range [][]uint64{nil, {3, 4, 5}} {
		r := readIndexer{cfg: &Config{ID: 1}, raft: &raftState{
			raw: raw, role: raft.StateLeader, term: status.GetTerm(), termCommitted: true,
			conf: configurations{{conf: &raftpb.ConfState{Voters: []uint64{1, 2, 3}, VotersOutgoing: outgoing}}},
		}}
		if got := r.mayAnswer(2); got != (outgoing == nil) {
			t.Errorf("with the voters 1, 2 and 3, and the outgoing voters %v, mayAnswer(2) is %v", outgoing, got)
		}
	}
}

func TestReadsShareRoundsAndSeeWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.leader().mustPut("a")
		before := c.count(raftpb.MsgReadIndex)
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				if err := f.node.LinearizableRead(t.Context()); err != nil {
					t.Error(err)
				}
				if !slices.Contains(f.sm.log(), "a") {
					t.Error("a read does not see a write that was acknowledged before")
				}
			})
		}
		wg.Wait()
		if n := c.count(raftpb.MsgReadIndex) - before; n > 2 {
			t.Errorf("100 reads took %d rounds, want at most 2", n)
		}
	})
}

func TestReadIndexIsRetried(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.leader().mustPut("a")
		lost := 0
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetType() == raftpb.MsgReadIndex && lost < 2 {
				lost++
				return true
			}
			return false
		})
		start := time.Now()
		if err := f.node.LinearizableRead(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); lost != 2 || took < 2*readRetry || took > 3*readRetry {
			t.Errorf("after %d losses the read took %v", lost, took)
		}
	})
}

func TestReadWaitsForApply(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.leader().mustPut("a")
		c.converge("a")
		release := f.sm.setHold()
		c.leader().mustPut("b")
		err := f.node.LinearizableRead(t.Context())
		if !errors.Is(err, ErrTimeoutWaitApplied) {
			t.Errorf("a read on a member that applies nothing: %v", err)
		}
		done := make(chan error, 1)
		go func() { done <- f.node.LinearizableRead(t.Context()) }()
		time.Sleep(time.Second)
		release()
		start := time.Now()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took > time.Millisecond {
			t.Errorf("the read returned %v after its index was applied", took)
		}
	})
}

// TestReadIndexOfEarlierRun: a response to a request from before a restart must not be taken for the response to a later request.
func TestReadIndexOfEarlierRun(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.leader().mustPut("a")
		var late *raftpb.Message
		lose := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgReadIndexResp && m.GetTo() == f.id }
		c.setDrop(func(m *raftpb.Message) bool {
			if lose(m) && late == nil {
				late = proto.Clone(m).(*raftpb.Message)
			}
			return lose(m)
		})
		go f.node.LinearizableRead(t.Context())
		time.Sleep(100 * time.Millisecond)
		c.halt(f.id)
		c.start(f.id)
		c.eventually("the restarted member follows the leader", func() bool { return f.node.Lead() != 0 && slices.Contains(f.sm.log(), "a") })
		release := f.sm.setHold()
		defer release()
		c.leader().mustPut("b")
		done := make(chan error, 1)
		go func() { done <- f.node.LinearizableRead(t.Context()) }()
		time.Sleep(50 * time.Millisecond)
		c.must(f.node.Step(t.Context(), late))
		time.Sleep(50 * time.Millisecond)
		select {
		case err := <-done:
			t.Errorf("the read returned before b was applied: %v", err)
		default:
		}
	})
}

// TestSoleVoterReads: the only voter serves reads without its loop, but only if it has applied all committed entries.
func TestSoleVoterReads(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		only := c.leader()
		only.mustPut("a")
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		unblock := make(chan struct{})
		only.node.loop.calls.put(func(*loop) { <-unblock })
		synctest.Wait()
		if err := only.node.LinearizableRead(canceled); err != nil {
			t.Errorf("the read has waited for the loop: %v", err)
		}
		if err := only.node.ReadInRound(canceled); err == nil {
			t.Error("a read in a round has not waited for the loop")
		}
		close(unblock)

		release := only.sm.setHold()
		go only.put("b")
		synctest.Wait()
		if err := only.node.LinearizableRead(t.Context()); !errors.Is(err, ErrTimeoutWaitApplied) {
			t.Errorf("a read while a committed entry is not applied: %v", err)
		}
		release()
		node := only.node
		c.converge("a", "b")
		c.halt(only.id)
		if err := node.LinearizableRead(t.Context()); !errors.Is(err, ErrStopped) {
			t.Errorf("a read after the stop: %v", err)
		}
	})
}

// TestFormerSoleVoterAsksOthers: as soon as there are other voters, they can elect another leader.
func TestFormerSoleVoterAsksOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		first := c.leader()
		first.mustPut("a")
		for id := uint64(2); id <= 3; id++ {
			c.add(id, nil)
			first.mustChange(change(raftpb.ConfChangeAddNode, id, ""))
			c.start(id)
			c.converge("a")
		}
		c.checkReadWaits(first)
	})
}
