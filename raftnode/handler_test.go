package raftnode

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/shape"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A proposal that is nested too deeply must not get into the log. If such an entry is already in a log, it must still be decoded.
func TestDeepProposalIsRefused(t *testing.T) {
	txn, batch := &pb.TxnRequest{}, &pb.InternalRaftRequest{}
	for range shape.MaxDepth / 2 {
		txn = &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}
		batch = &pb.InternalRaftRequest{Batch: []*pb.InternalRaftRequest{{Batch: []*pb.InternalRaftRequest{batch}}}}
	}
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		node := c.leader().node
		for _, command := range []*pb.InternalRaftRequest{{Txn: txn}, batch} {
			data, err := command.MarshalVT()
			c.must(err)
			entry := &raftpb.Entry{Data: data}
			m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(2)), To: new(node.cfg.ID), Entries: []*raftpb.Entry{entry}}
			if node.Step(t.Context(), m) == nil {
				t.Error("the proposal was accepted")
			}
			_, err = Commands(entry)
			c.must(err)
		}
	})
}
