package observers

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode"
)

// Sending returns a transport that reports all messages to sent before t sends them.
func Sending(t raftnode.Transport, sent func([]*raftpb.Message)) raftnode.Transport {
	return recordingTransport{t, sent}
}

type recordingTransport struct {
	raftnode.Transport
	sent func([]*raftpb.Message)
}

func (t recordingTransport) Send(messages []*raftpb.Message) {
	t.sent(messages)
	t.Transport.Send(messages)
}
