package lone

import (
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"
)

// otherLeader is the ID of a leader that exists only in the messages of Follow and Lead.
const otherLeader = 99

// Follow makes the member a follower, as the first heartbeat of a new leader does. Without another call, the member
// elects itself after its election timeout.
func (m *Member) Follow() {
	m.t.Helper()
	m.hear(raftpb.MsgHeartbeat, m.Self.Node.Term()+1)
}

// Lead makes the member the leader of a new term, as a transfer of leadership does.
func (m *Member) Lead() {
	m.t.Helper()
	m.Follow()
	m.hear(raftpb.MsgTimeoutNow, m.Self.Node.Term())
	m.must(m.Self.Node.LinearizableRead(m.t.Context()))
}

func (m *Member) hear(kind raftpb.MessageType, term uint64) {
	m.t.Helper()
	message := &raftpb.Message{Type: &kind, From: new(uint64(otherLeader)), To: &m.Self.ID, Term: &term}
	m.must(m.Self.Node.Step(m.t.Context(), message))
	synctest.Wait()
}
