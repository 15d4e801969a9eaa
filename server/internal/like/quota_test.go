package like

import (
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// TestOverflowOfBatch has room for each of three transactions, but not for all of them.
func TestOverflowOfBatch(t *testing.T) {
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Value: make([]byte, 10_000)}}}
	txn := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{put}}}
	batch := []*pb.InternalRaftRequest{txn, txn, txn}
	const before = 75_000
	for succeeded, want := range map[int64]bool{0: false, 1: false, 3: true} {
		limit := quota.Limit{MaxBytes: 100_000, Size: func() int64 { return before + succeeded*10_000 }}
		if got := overflows(limit, before, batch, make([]raftnode.Result, len(batch))); got != want {
			t.Errorf("after %d successful comparisons, got %v, want %v", succeeded, got, want)
		}
	}
}
