package raftnode

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// The election timeout lets followers notice that their leader has failed. A cluster that starts has no leader, so it need not wait. A voter
// that has just started polls the other voters as soon as all of them are connected. If all agree, it campaigns.
//
// A majority is not enough. The voter that is missing may be the leader. It may also be the only one that knows that another voter has lost
// its log, and must get the time to say so before that voter votes.
//
// A poll is a request for a pre-vote, so members of etcd answer it, too. It changes no state on either side. A voter that knows a leader
// does not agree, so a member that returns to a running cluster does not campaign.
//
// All voters poll, because any of them may be behind, or run etcd. To avoid a split vote, a voter that has just started answers only polls from
// voters with a newer log, or with the same log and a lower ID. If no poll succeeds, the election timeout applies as usual.

// pollContext distinguishes a poll from raft's own requests for a pre-vote, which are always answered.
const pollContext = "poll"

// opening starts the first election after a start. It is a part of the loop.
type opening struct {
	cfg   *Config
	raft  *raftState
	store *logStore

	// over is set once this member has campaigned, has been asked for its vote, or knows a leader.
	over bool
	// polling means that this member polls, or will as soon as it can. It ends with the first leader.
	polling bool
	// asked contains the connection over which each voter was polled, as its Transport.ActiveSince.
	asked  map[uint64]time.Time
	agreed map[uint64]bool
}

func newOpening(r *raftState, store *logStore) *opening {
	cfg := r.cfg
	return &opening{
		cfg: cfg, raft: r, store: store, asked: map[uint64]time.Time{}, agreed: map[uint64]bool{},
		over: !cfg.InitialElectionTickAdvance, polling: cfg.InitialElectionTickAdvance && cfg.PollAtStart && cfg.PreVote,
	}
}

// advance polls the voters once all of them are connected, and campaigns once all have agreed. The only voter of a cluster campaigns as soon as
// it has replayed its log.
func (o *opening) advance() {
	r := o.raft
	if r.lead != raft.None {
		o.over, o.polling = true, false
	}
	if o.over || r.role == raft.StateCandidate || r.applied < o.store.initialState.GetCommit() {
		return
	}
	voters := r.conf.inForce().GetVoters()
	connected := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return id == o.cfg.ID || o.cfg.Transport.ActiveSince(id).IsZero() })
	if !slices.Contains(voters, o.cfg.ID) || len(connected)+1 < len(voters) || len(voters) > 1 && !o.polling {
		return
	}
	for _, id := range connected {
		if since := o.cfg.Transport.ActiveSince(id); !since.Equal(o.asked[id]) {
			o.asked[id] = since
			last := o.last()
			o.cfg.Transport.Send([]*raftpb.Message{{
				Type: raftpb.MsgPreVote.Enum(), From: new(o.cfg.ID), To: new(id), Term: new(r.raw.BasicStatus().GetTerm() + 1),
				LogTerm: new(last.Term), Index: new(last.Index), Context: []byte(pollContext),
			}})
		}
	}
	if !slices.ContainsFunc(connected, func(id uint64) bool { return !o.agreed[id] }) && r.isCurrent() {
		o.over = true
		_ = r.raw.Campaign() // raft returns no error for this local message
	}
}

// last returns the position of the last entry. Until there is a leader, the log does not change.
func (o *opening) last() Position {
	index, _ := o.store.LastIndex()
	term, _ := o.store.Term(index)
	return Position{Term: term, Index: index}
}

// withholds records a message of an election, and reports whether it is a poll that must stay unanswered.
func (o *opening) withholds(m *raftpb.Message) bool {
	switch from := m.GetFrom(); {
	case m.GetType() == raftpb.MsgVote:
		o.over = true
	case m.GetType() == raftpb.MsgPreVoteResp:
		o.agreed[from] = !m.GetReject()
		if m.GetReject() && m.GetTerm() > o.raft.term {
			delete(o.asked, from) // raft adopts this term, so the next poll may succeed
		}
	case o.polling && string(m.Context) == pollContext:
		return cmp.Or(o.last().Compare(Position{m.GetLogTerm(), m.GetIndex()}), cmp.Compare(from, o.cfg.ID)) > 0
	}
	return false
}
