package rpc_test

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A long search must wait for a processor even if its result is small, or hundreds of them would delay all other
// requests by seconds. A short one must not wait, because locks use it.
func TestLongSearchesWaitForAProcessor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, b := startLimited(t, 16<<20, 0)
		h.putMany(0, 2000, "")
		kv := pb.NewKVClient(h.conn)
		txn := func(r *pb.TxnRequest) error { _, err := kv.Txn(h.ctx, r); return err }
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}
		for name, call := range map[string]func(*pb.RangeRequest) error{
			"range": func(r *pb.RangeRequest) error { _, err := kv.Range(h.ctx, r); return err },
			"reading": func(r *pb.RangeRequest) error {
				return txn(&pb.TxnRequest{Success: []*pb.RequestOp{rpc.RangeOp(r)}})
			},
			"writing": func(r *pb.RangeRequest) error {
				return txn(&pb.TxnRequest{Success: []*pb.RequestOp{put}, Failure: []*pb.RequestOp{rpc.RangeOp(r)}})
			},
		} {
			for end, waiting := range map[string]int{"k00100": 0, "l": 1} {
				var processors []*budget.Reservation
				for range max(1, runtime.GOMAXPROCS(0)/2) {
					processors = append(processors, must(b.Reserve(h.ctx, budget.Client{}, 1))(t))
				}
				done := make(chan error, 1)
				oldest := &pb.RangeRequest{
					Key: []byte("k"), RangeEnd: []byte(end), SortTarget: pb.RangeRequest_CREATE, Limit: 1,
				}
				go func() { done <- call(oldest) }()
				synctest.Wait()
				if got := b.Stats().Waiting; got != waiting {
					t.Errorf("%s up to %s: %d requests wait, want %d", name, end, got, waiting)
				}
				for _, p := range processors {
					p.Release()
				}
				if err := <-done; err != nil {
					t.Errorf("%s up to %s: %v", name, end, err)
				}
				awaitReturned(t, b)
			}
		}
	})
}

// A transaction that only reads can try again with more memory. So it must not be refused for the largest pairs that
// its range could have selected.
func TestReadingTransactionIsNotChargedForOtherPairs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const small = 5000
		h, _ := startLimited(t, 16<<20, 0)
		h.putMany(0, small, "")
		h.putMany(small, small+200, strings.Repeat("v", 100_000))
		oldest := rpc.RangeOp(&pb.RangeRequest{
			Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: pb.RangeRequest_CREATE, Limit: small,
		})
		resp := must(pb.NewKVClient(h.conn).Txn(h.ctx, &pb.TxnRequest{Success: []*pb.RequestOp{oldest}}))(t)
		if got := len(resp.Responses[0].GetResponseRange().Kvs); got != small {
			t.Errorf("got %d pairs, want %d", got, small)
		}
	})
}
