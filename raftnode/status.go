package raftnode

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Status is the state of the node at one instant.
type Status struct {
	ID, Lead, Term  uint64
	Vote            uint64
	Commit, Applied uint64
	// State is raft's name for the role: StateFollower, StatePreCandidate, StateCandidate or StateLeader.
	State string
	// LeadTransferee is the member to which leadership is being transferred, or 0.
	LeadTransferee uint64
	// ConfState is the configuration with which raft counts votes. It is ahead of Applied while a membership change or
	// a snapshot is being applied.
	ConfState *raftpb.ConfState
	// Progress contains the progress of every member by ID. Only the leader has it.
	Progress map[uint64]Progress
}

// Progress is the leader's record of a member's log.
type Progress struct {
	// Match is an index up to which the member's log is known to equal the leader's. It is never too high, and it is 0 until the member has
	// acknowledged an entry in the leader's term.
	Match uint64
	// Next is the index of the next entry to send. It may be too high: the leader lowers it if the member rejects the entry.
	Next uint64
	// State is raft's name for the state of replication: StateProbe, StateReplicate or StateSnapshot.
	State           string
	PendingSnapshot uint64
	// RecentActive reports whether the member has answered within the last election timeout.
	RecentActive bool
	IsLearner    bool
}

// Term returns raft's current term.
func (n *Node) Term() uint64 { return n.indexes.term.Load() }

// CommittedIndex returns the highest index that is known to be committed.
func (n *Node) CommittedIndex() uint64 { return n.indexes.committed.Load() }

// AppliedIndex returns the index of the last entry that the state machine has applied.
func (n *Node) AppliedIndex() uint64 { return n.indexes.applied.Load() }

// AppliedTerm returns the term of the entry at AppliedIndex.
func (n *Node) AppliedTerm() uint64 {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	return n.store.appliedTerm
}

// AppliedTermChanged returns a channel that is closed at the next change of AppliedTerm.
func (n *Node) AppliedTermChanged() <-chan struct{} {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	if n.store.newTerm == nil {
		n.store.newTerm = make(chan struct{})
	}
	return n.store.newTerm
}

// Status returns the state of the node. After the node has stopped, only the ID, the term and the indexes are set.
func (n *Node) Status() Status {
	st := Status{ID: n.cfg.ID, Term: n.Term(), Commit: n.CommittedIndex(), Applied: n.AppliedIndex()}
	ran := make(chan Status, 1)
	err := n.loop.call(func(l *loop) { ran <- l.status() })
	if err == nil {
		st = <-ran
	}
	return st
}

func (l *loop) status() Status {
	rs := l.raft.raw.Status()
	st := Status{
		ID: l.cfg.ID, Lead: rs.Lead, Term: rs.HardState.GetTerm(), Vote: rs.HardState.GetVote(),
		Commit: rs.HardState.GetCommit(), Applied: l.indexes.applied.Load(), State: rs.RaftState.String(),
		LeadTransferee: rs.LeadTransferee,
		ConfState:      (&tracker.ProgressTracker{Config: rs.Config}).ConfState(),
	}
	if rs.RaftState != raft.StateLeader {
		return st
	}
	// Raft's own RecentActive is not enough: raft clears it regularly, and sets it again only when the member responds.
	active := func(id uint64) bool { return time.Since(l.successor.others[id].at) < l.cfg.electionTimeout() }
	st.Progress = make(map[uint64]Progress, len(rs.Progress))
	for id, p := range rs.Progress {
		st.Progress[id] = Progress{
			Match: p.Match, Next: p.Next, State: p.State.String(), PendingSnapshot: p.PendingSnapshot,
			RecentActive: p.RecentActive || active(id), IsLearner: p.IsLearner,
		}
	}
	return st
}
