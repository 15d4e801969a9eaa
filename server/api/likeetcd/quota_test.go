package likeetcd

import (
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/apply"
)

// TestOverflowOfBatch has room for one of two transactions. The second one always stores its value.
func TestOverflowOfBatch(t *testing.T) {
	const before, value = 75_000, 15_000
	txnOf := func(op *pb.RequestOp) *pb.TxnRequest { return &pb.TxnRequest{Success: []*pb.RequestOp{op}} }
	large := &pb.PutRequest{Value: make([]byte, value)}
	put := txnOf(&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: large}})
	nested := txnOf(&pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: put}})
	succeeded, failed := &pb.TxnResponse{Succeeded: true}, &pb.TxnResponse{}
	around := func(inner *pb.TxnResponse) *pb.TxnResponse {
		op := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: inner}}
		return &pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{op}}
	}
	for name, first := range map[string]struct {
		txn    *pb.TxnRequest
		result raftnode.Result
		growth int64 // of the file, by both transactions
		want   bool
	}{
		"succeeds":            {put, raftnode.Result{Value: succeeded}, 2 * value, true},
		"uses free pages":     {put, raftnode.Result{Value: succeeded}, 0, false},
		"fails":               {put, raftnode.Result{Value: failed}, value, false},
		"fails, and reads":    {put, raftnode.Result{Value: &apply.Late{Value: failed}}, value, false},
		"is refused":          {put, raftnode.Result{Err: quota.ErrNoSpace}, value, false},
		"nested one succeeds": {nested, raftnode.Result{Value: around(succeeded)}, 2 * value, true},
		"nested one fails":    {nested, raftnode.Result{Value: around(failed)}, value, false},
	} {
		after := before + first.growth
		batch := []*pb.InternalRaftRequest{{Txn: first.txn}, {Txn: put}}
		results := []raftnode.Result{first.result, {Value: succeeded}}
		if got := overflows(100_000, before, after, batch, results); got != first.want {
			t.Errorf("%s: got %v, want %v", name, got, first.want)
		}
	}
}

// TestOverflowAddsUp has room for each of three transactions, but not for all of them.
func TestOverflowAddsUp(t *testing.T) {
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Value: make([]byte, 10_000)}}}
	txn := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{put}}}
	batch := []*pb.InternalRaftRequest{txn, txn, txn}
	const before = 75_000
	for succeeded, want := range map[int64]bool{0: false, 1: false, 3: true} {
		after := before + succeeded*10_000
		if got := overflows(100_000, before, after, batch, make([]raftnode.Result, len(batch))); got != want {
			t.Errorf("after %d successful comparisons, got %v, want %v", succeeded, got, want)
		}
	}
}
