package raftnode

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A vote must be durable before other members learn of it. That includes a candidate's vote for itself, but raft does
// not delay the requests for votes. The others could then elect a member whose log hangs. After a crash, that member
// would have forgotten the term, could win it again, and would append other entries under the same term and indexes.
// So the appender sends the requests, too.
//
// Raft queues its responses to candidates after all entries that still have to be written. On a slow disk, writing them
// can take seconds, and the election fails. Therefore the appender sends the messages of an election first, once the
// term and the vote are durable.
//
// This is safe although a crash may still lose the entries that were queued before the vote. Raft compared the candidate's log with a log
// that contained these entries, if only in memory, so the candidate's log is at least as up to date. And no leader counts on the lost
// entries, because this member acknowledges an entry only when it is durable.

// voteJob contains messages of an election, and the term and vote that must be durable before they are sent.
type voteJob struct {
	term, vote uint64
	messages   []*raftpb.Message
}

func isVote(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVoteResp || m.GetType() == raftpb.MsgPreVoteResp
}

// handOutVotes removes the responses to candidates from a message for the appender, and queues them separately. The appender processes that
// queue first.
func (l *loop) handOutVotes(m *raftpb.Message) {
	if !slices.ContainsFunc(m.Responses, isVote) {
		return
	}
	var answers, others []*raftpb.Message
	for _, r := range m.Responses {
		if isVote(r) {
			answers = append(answers, r)
		} else {
			others = append(others, r)
		}
	}
	m.Responses = others
	l.sendAfterVote(answers...)
}

// sendAfterVote queues messages until the current term and vote are durable. It does not wake the appender, because the
// same Ready has a job for it.
func (l *loop) sendAfterVote(messages ...*raftpb.Message) {
	l.votes.put(voteJob{term: l.raft.term, vote: l.raft.vote, messages: messages})
}

// awaitsOwnVote reports whether this member is a candidate that has not sent its requests for votes yet. Its election
// timeout stands still meanwhile. Otherwise, two syncs in a row would have to fit into one timeout, and a member whose
// log hangs would start one term after another.
func (r *raftState) awaitsOwnVote() bool {
	return r.role == raft.StateCandidate && r.campaigned < r.term
}

// sendVotes makes the latest term and vote durable, and then sends the messages that wait for them.
func (a *appender) sendVotes() error {
	a.ballots = a.votes.take(a.ballots)
	if len(a.ballots) == 0 {
		return nil
	}
	last := a.ballots[len(a.ballots)-1]
	if err := a.wal.Append(a.newest(last.term, last.vote, a.hard.GetCommit()), nil, nil); err != nil {
		return err
	}
	if err := a.wal.Sync(); err != nil {
		return err
	}
	var ev localEvent
	var outgoing []*raftpb.Message
	for _, job := range a.ballots {
		outgoing = a.sortResponses(job.messages, &ev, outgoing)
	}
	a.deliver(ev, outgoing)
	return nil
}

// newest returns the hard state to write for an append or a vote. A vote is written before appends that were queued earlier, so the term
// and the vote in these appends may be older than those already written. In this case newest keeps the newer ones.
func (a *appender) newest(term, vote, commit uint64) *raftpb.HardState {
	if was := a.hard; was.GetTerm() > term || was.GetTerm() == term && vote == raft.None {
		term, vote = was.GetTerm(), was.GetVote()
	}
	a.hard = &raftpb.HardState{Term: new(term), Vote: new(vote), Commit: new(commit)}
	return a.hard
}
