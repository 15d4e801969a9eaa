package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func change(typ raftpb.ConfChangeType, id uint64, context string) *raftpb.ConfChange {
	return &raftpb.ConfChange{Type: typ.Enum(), NodeId: new(id), Context: []byte(context)}
}

func (m *member) mustChange(cc *raftpb.ConfChange) {
	m.c.t.Helper()
	if _, err := m.node.ProposeConfChange(m.c.t.Context(), cc); err != nil {
		m.c.t.Fatalf("membership change %v: %v", cc, err)
	}
}

func TestLearnerIsAddedAndPromoted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 10, 5 })
		first := c.members[1]
		var keys []string
		for i := range 40 {
			keys = append(keys, fmt.Sprint(i))
		}
		first.mustPut(keys...)
		first.sm.persist()
		time.Sleep(time.Second) // so that the start of the log is removed, and the learner needs a snapshot
		c.add(2, nil)
		first.mustChange(change(raftpb.ConfChangeAddLearnerNode, 2, "{}"))
		c.start(2)
		c.converge(keys...)
		learner := c.members[2]
		if st := first.node.Status(); !st.Progress[2].IsLearner || !slices.Equal(st.ConfState.GetLearners(), []uint64{2}) {
			t.Errorf("member 2 is not a learner: %+v", st)
		}
		if err := first.node.TransferLeadership(t.Context(), 2); !errors.Is(err, ErrBadTransferee) {
			t.Errorf("transferring leadership to a learner: %v", err)
		}
		if err := learner.node.LinearizableRead(t.Context()); err != nil {
			t.Error(err)
		}
		learner.mustPut("from the learner")
		// The learner has no vote, so the first member can commit entries without it.
		c.isolate(2)
		first.mustPut("alone")
		c.setDrop(nil)
		learner.mustChange(change(raftpb.ConfChangeAddNode, 2, `{"isPromote":true}`))
		if st := first.node.Status(); st.Progress[2].IsLearner || len(st.ConfState.GetVoters()) != 2 {
			t.Errorf("member 2 is not a voter after its promotion: %+v", st)
		}
		// The promoted member has a vote, so there is no quorum without it.
		c.isolate(2)
		if _, err := first.put("no quorum"); err == nil {
			t.Error("a put succeeded without a quorum")
		}
	})
}

func TestRemovedMemberStops(t *testing.T) {
	for _, who := range []string{"leader", "follower"} {
		t.Run(who, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				removed := c.leader()
				if who == "follower" {
					removed = c.follower()
				}
				removed.mustPut("a")
				removed.mustChange(change(raftpb.ConfChangeRemoveNode, removed.id, ""))
				node := removed.node
				select {
				case <-node.Done():
				case <-time.After(10 * time.Second):
					t.Fatal("the removed member does not stop")
				}
				if err := node.Err(); !errors.Is(err, ErrRemoved) {
					t.Errorf("the member stopped with %v, want ErrRemoved", err)
				}
				if _, err := removed.put("b"); !errors.Is(err, ErrRemoved) {
					t.Errorf("put on the removed member: %v", err)
				}
				c.halt(removed.id)
				c.leader().mustPut("c")
				c.converge("a", "c")
				if st := c.leader().node.Status(); len(st.ConfState.GetVoters()) != 2 {
					t.Errorf("voters after the removal: %v, want 2", st.ConfState.GetVoters())
				}
			})
		})
	}
}

func TestRefusedChangeLeavesConfiguration(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		m := c.members[1]
		res, err := m.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeAddNode, 2, "refuse"))
		if err != nil || res.Err == nil {
			t.Fatalf("result %v, error %v; want a refusal as the result", res, err)
		}
		m.mustPut("a")
		if st := m.node.Status(); !slices.Equal(st.ConfState.GetVoters(), []uint64{1}) {
			t.Errorf("voters after the refused change: %v, want 1 only", st.ConfState.GetVoters())
		}
		// The refused change does not block the next one.
		m.mustChange(change(raftpb.ConfChangeAddLearnerNode, 3, ""))
	})
}

// TestConcurrentChanges: raft silently drops a membership change that is proposed before the previous one is applied. So the node proposes
// the changes one after the other. Every change must succeed, whichever member it is proposed on.
func TestConcurrentChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a")
		start := time.Now()
		var wg sync.WaitGroup
		for i := range uint64(9) {
			wg.Go(func() {
				m := c.members[i%3+1]
				res, err := m.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeAddLearnerNode, 100+i, ""))
				if err != nil || res.Value != 100+i {
					t.Errorf("change %d: result %v, error %v", i, res, err)
				}
			})
		}
		wg.Wait()
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("the changes took %v", took)
		}
		if st := c.leader().node.Status(); len(st.ConfState.GetLearners()) != 9 {
			t.Errorf("learners %v, want 9", st.ConfState.GetLearners())
		}
	})
}

// TestForwardedChanges: during a transfer of leadership, the leader receives a membership change from each of the other members. When the
// transfer has failed, it passes both to raft, one after the other.
func TestForwardedChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead, follower := c.leader(), c.follower()
		lead.mustPut("a")
		c.converge("a")
		c.setDrop(func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgTimeoutNow })
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := lead.node.TransferLeadership(t.Context(), follower.id); err == nil {
				t.Error("the transfer succeeded")
			}
		})
		time.Sleep(50 * time.Millisecond)
		start := time.Now()
		for _, id := range c.ids() {
			if id == lead.id {
				continue
			}
			wg.Go(func() {
				_, err := c.members[id].node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeAddLearnerNode, 100+id, ""))
				if took := time.Since(start); err != nil || took > 2*time.Second {
					t.Errorf("the change from member %d: %v after %v", id, err, took)
				}
			})
		}
		wg.Wait()
	})
}

// TestConfigurationSurvives restarts members whose state machines have persisted all, some or none of the changes.
func TestConfigurationSurvives(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		lead.mustChange(change(raftpb.ConfChangeAddLearnerNode, 50, ""))
		c.members[1].sm.persist()
		lead.mustChange(change(raftpb.ConfChangeAddLearnerNode, 51, ""))
		lead.mustPut("a")
		c.converge("a")
		for id := uint64(1); id <= 3; id++ {
			c.crash(id, int64(id))
			c.start(id)
		}
		c.leader().mustPut("b")
		c.converge("a", "b")
		for id := uint64(1); id <= 3; id++ {
			st := c.members[id].node.Status()
			if !slices.Equal(st.ConfState.GetLearners(), []uint64{50, 51}) || !slices.Equal(st.ConfState.GetVoters(), []uint64{1, 2, 3}) {
				t.Errorf("configuration of member %d after the restart: %v", id, st.ConfState)
			}
		}
	})
}

// When the leader is removed, another member takes over first, so writes continue. This must not depend on the member that receives the
// request, nor on a single message.
func TestWritesContinueWhileTheLeaderIsRemoved(t *testing.T) {
	for name, test := range map[string]struct {
		voters int
		via    string
		// lost is the number of messages to successors that are lost.
		lost  int
		pause time.Duration
	}{
		"requested on the leader":     {3, "leader", 0, 100 * time.Millisecond},
		"requested on a follower":     {3, "follower", 0, 100 * time.Millisecond},
		"of two members":              {2, "leader", 0, 100 * time.Millisecond},
		"the first message is lost":   {3, "follower", 1, 250 * time.Millisecond},
		"the successor never answers": {3, "leader", math.MaxInt, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, test.voters, nil)
				lead, writer := c.leader(), c.follower()
				writer.mustPut("a")
				time.Sleep(time.Second)
				lost := 0
				c.setDrop(func(m *raftpb.Message) bool {
					if m.GetType() == raftpb.MsgTimeoutNow {
						lost++
					}
					return m.GetType() == raftpb.MsgTimeoutNow && lost <= test.lost
				})
				removed := make(chan struct{})
				via := lead
				if test.via == "follower" {
					via = writer
				}
				go func() {
					defer close(removed)
					if res, err := via.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeRemoveNode, lead.id, "")); err != nil || res.Err != nil {
						t.Errorf("removing the leader: %v, %v", res, err)
					}
				}()
				longest := time.Duration(0)
				firstTerm := writer.node.Term()
				for i := range 300 {
					start := time.Now()
					writer.mustPut(fmt.Sprint(i))
					longest = max(longest, time.Since(start))
					time.Sleep(10 * time.Millisecond)
				}
				<-removed
				limit := test.pause
				if test.lost == math.MaxInt {
					// The election is a random one. Each split vote adds a term, and up to two election timeouts.
					limit += time.Duration(writer.node.Term()-firstTerm-1) * 2 * time.Second
				}
				if longest > limit {
					t.Errorf("a write took %v, want at most %v", longest, limit)
				}
				if voters := writer.node.Status().ConfState.GetVoters(); len(voters) != test.voters-1 || slices.Contains(voters, lead.id) {
					t.Errorf("voters %v after the removal of member %d", voters, lead.id)
				}
			})
		})
	}
}

// Two clients ask for the removal of the leader, one of them on the leader itself, and no successor takes over. The second request must not
// start another transfer, because no member accepts writes during a transfer.
func TestLeaderIsRemovedTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		lead.mustPut("a")
		c.converge("a")
		c.setDrop(func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgTimeoutNow })
		follower, start := c.follower(), time.Now()
		var wg sync.WaitGroup
		for _, via := range []*member{lead, follower} {
			wg.Go(func() {
				// If the other request removes the leader first, the leader answers its own one with ErrRemoved.
				_, err := via.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeRemoveNode, lead.id, ""))
				if err != nil && !errors.Is(err, ErrRemoved) {
					t.Errorf("member %d: %v", via.id, err)
				}
			})
			time.Sleep(50 * time.Millisecond)
		}
		wg.Wait()
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("the removal took %v", took)
		}
	})
}

// Raft panics when it applies the removal of the last voter. So the leader must not append it, even if the other voters have been removed
// after the request was checked.
func TestLastVoterIsNotRemoved(t *testing.T) {
	for _, leaves := range []string{"follower", "leader"} {
		t.Run("after the "+leaves, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, nil)
				gone, last := c.follower(), c.leader()
				if leaves == "leader" {
					gone, last = last, gone
				}
				last.mustPut("a")
				last.mustChange(change(raftpb.ConfChangeAddLearnerNode, 3, ""))
				var first sync.WaitGroup
				first.Go(func() { last.mustChange(change(raftpb.ConfChangeRemoveNode, gone.id, "")) })
				time.Sleep(c.delay / 2) // the second removal arrives before the first one is applied
				_, err := last.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeRemoveNode, last.id, ""))
				if !errors.Is(err, ErrLastVoter) {
					t.Errorf("removing the last voter: %v", err)
				}
				first.Wait()
				last.mustPut("b")
			})
		})
	}
}

// A leader ignores forwarded changes that would stop raft or the members.
func TestHarmfulChangesAreNotAppended(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		m := c.members[1]
		m.mustPut("a")
		last, err := proto.Marshal(change(raftpb.ConfChangeRemoveNode, 1, ""))
		if err != nil {
			t.Fatal(err)
		}
		joint, err := proto.Marshal(&raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointExplicit.Enum(), Changes: []*raftpb.ConfChangeSingle{
			{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(2))}, {Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(3))},
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range []*raftpb.Entry{
			{Type: raftpb.EntryConfChange.Enum(), Data: last}, {Type: raftpb.EntryConfChange.Enum(), Data: []byte("damaged")},
			{Type: raftpb.EntryConfChangeV2.Enum(), Data: joint},
		} {
			m.c.must(m.node.Step(t.Context(), &raftpb.Message{
				Type: raftpb.MsgProp.Enum(), From: new(uint64(9)), To: new(uint64(1)), Entries: []*raftpb.Entry{e},
			}))
		}
		time.Sleep(time.Second)
		m.mustPut("b")
		if voters := m.node.Status().ConfState.GetVoters(); !slices.Equal(voters, []uint64{1}) {
			t.Errorf("voters %v, want 1 only", voters)
		}
	})
}

// A follower asks for its own removal, but the messages that tell it about the result are lost. It learns from the refusals of the others that it
// was removed, and answers the call before it stops.
func TestRemovedMemberLearnsItFromOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		removed := c.follower()
		removed.mustPut("a")
		c.setDrop(func(m *raftpb.Message) bool { return m.GetTo() == removed.id })
		answer := make(chan error, 1)
		go func() {
			_, err := removed.node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeRemoveNode, removed.id, ""))
			answer <- err
		}()
		c.eventually("the removal", func() bool { return len(c.leader().node.Status().ConfState.GetVoters()) == 2 })
		removed.node.Removed()
		if err := <-answer; !errors.Is(err, ErrRemoved) {
			t.Errorf("the call returned %v", err)
		}
		time.Sleep(50 * time.Millisecond)
		select {
		case <-removed.node.Done():
			t.Error("the node has stopped before its client could receive the response")
		default:
		}
		<-removed.node.Done()
		if err := removed.node.Err(); !errors.Is(err, ErrRemoved) {
			t.Errorf("the node stopped with %v", err)
		}
	})
}

// A member that applies entries slowly learns from the others that it was removed, before it has applied its removal.
func TestSlowMemberAppliesItsRemoval(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		removed := c.follower()
		removed.mustPut("a")
		release := removed.sm.setHold()
		c.leader().mustPut("b")
		_, err := c.leader().node.ProposeConfChange(t.Context(), change(raftpb.ConfChangeRemoveNode, removed.id, ""))
		c.must(err)
		removed.node.Removed()
		time.Sleep(time.Second)
		release()
		<-removed.node.Done()
		if voters := removed.sm.state.Conf.GetVoters(); len(voters) != 2 || !errors.Is(removed.node.Err(), ErrRemoved) {
			t.Errorf("the node stopped with %v, and voters %v", removed.node.Err(), voters)
		}
	})
}

// ProposeConfChange proposes a change through any leader.
func (n *Node) ProposeConfChange(ctx context.Context, cc *raftpb.ConfChange) (Result, error) {
	return n.ProposeConfChangeAsLeader(ctx, 0, cc)
}
