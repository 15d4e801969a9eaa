package recording

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Header is a message without its contents.
type Header struct {
	Kind                         raftpb.MessageType
	From, To                     uint64
	term, index, logTerm, commit uint64
	reject                       bool
	first, last                  uint64 // indexes of the first and the last entry in an append, otherwise 0
}

// IsHeartbeat reports whether the message is a heartbeat or the answer to one.
func (h Header) IsHeartbeat() bool {
	return h.Kind == raftpb.MsgHeartbeat || h.Kind == raftpb.MsgHeartbeatResp
}

// HeaderOf returns the header of a message.
func HeaderOf(m *raftpb.Message) Header {
	h := Header{
		Kind: m.GetType(), From: m.GetFrom(), To: m.GetTo(), term: m.GetTerm(), index: m.GetIndex(), logTerm: m.GetLogTerm(),
		commit: m.GetCommit(), reject: m.GetReject(),
	}
	if state := m.GetSnapshot().GetMetadata(); state != nil {
		h.index, h.logTerm = state.GetIndex(), state.GetTerm()
	}
	if last := len(m.Entries) - 1; h.Kind == raftpb.MsgApp && last >= 0 {
		h.first, h.last = m.Entries[0].GetIndex(), m.Entries[last].GetIndex()
	}
	return h
}

// String describes a message: "append, entries 12 to 14".
func (h Header) String() string {
	switch {
	case h.first != h.last:
		return fmt.Sprintf("%s, entries %d to %d", messageTypes[h.Kind], h.first, h.last)
	case h.last != 0:
		return fmt.Sprintf("%s, entry %d", messageTypes[h.Kind], h.last)
	}
	return messageTypes[h.Kind]
}

var messageTypes = map[raftpb.MessageType]string{
	raftpb.MsgVote: "vote", raftpb.MsgVoteResp: "vote-answer", raftpb.MsgPreVote: "pre-vote", raftpb.MsgPreVoteResp: "pre-vote-answer",
	raftpb.MsgApp: "append", raftpb.MsgAppResp: "append-answer", raftpb.MsgHeartbeat: "heartbeat", raftpb.MsgHeartbeatResp: "heartbeat-answer",
	raftpb.MsgSnap: "state", raftpb.MsgReadIndex: "read", raftpb.MsgReadIndexResp: "read-answer", raftpb.MsgProp: "forward",
	raftpb.MsgTimeoutNow: "timeout-now",
}
