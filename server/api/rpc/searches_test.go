package rpc

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// searched is a fake that reads its sorted ranges from a real store.
type searched struct {
	measured
	store *mvcc.Store
}

func (s searched) RangeWithin(ctx context.Context, r *pb.RangeRequest, maxBytes int64) (*pb.RangeResponse, error) {
	return apply.RangeWithin(ctx, s.store, r, maxBytes)
}

func (s searched) RangeBytes(ctx context.Context, r *pb.RangeRequest) (int64, error) {
	return apply.RangeBytes(ctx, s.store, r)
}

func (s searched) ReadTxnWithin(ctx context.Context, r *pb.TxnRequest, maxBytes int64) (*pb.TxnResponse, error) {
	read, err := s.store.Read(0)
	if err != nil {
		return nil, err
	}
	defer read.Close()
	return apply.CountedReadTxn(ctx, read, r, -1, maxBytes, &apply.Work{})
}

// storeWith returns a store with the given number of keys from k0000 onwards, and then one for each value.
func storeWith(t *testing.T, keys int, values ...[]byte) *mvcc.Store {
	b := must(backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true}))(t)
	t.Cleanup(func() { b.Close() })
	store := must(mvcc.Open(b, mvcc.Config{}))(t)
	t.Cleanup(store.Close)
	batch := b.Begin()
	w := store.Begin(batch)
	for i := range keys {
		w.Put(fmt.Appendf(nil, "k%04d", i), nil, 0)
	}
	for i, value := range values {
		w.Put(fmt.Appendf(nil, "k%04d", keys+i), value, 0)
	}
	w.End()
	batch.Commit(1, 1)
	return store
}

// A long search must wait for a processor even if its result is small, or hundreds of them would delay all other
// requests by seconds. A short one must not wait, because locks use it.
func TestLongSearchesWaitForAProcessor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake()
		deps := f.deps()
		deps.LimitedKV, deps.Budget = searched{measured{f}, storeWith(t, 2000)}, budget.New(16<<20)
		h := startWith(t, f, deps, Options{})
		kv := pb.NewKVClient(h.conn)
		txn := func(r *pb.TxnRequest) error { _, err := kv.Txn(h.ctx, r); return err }
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}
		for name, call := range map[string]func(*pb.RangeRequest) error{
			"range": func(r *pb.RangeRequest) error { _, err := kv.Range(h.ctx, r); return err },
			"reading": func(r *pb.RangeRequest) error {
				return txn(&pb.TxnRequest{Success: []*pb.RequestOp{rangeOp(r)}})
			},
			"writing": func(r *pb.RangeRequest) error {
				return txn(&pb.TxnRequest{Success: []*pb.RequestOp{put}, Failure: []*pb.RequestOp{rangeOp(r)}})
			},
		} {
			for end, waiting := range map[string]int{"k0100": 0, "l": 1} {
				var processors []*budget.Reservation
				for range max(1, runtime.GOMAXPROCS(0)/2) {
					processors = append(processors, must(deps.Budget.Reserve(h.ctx, budget.Client{}, 1))(t))
				}
				done := make(chan error, 1)
				oldest := &pb.RangeRequest{
					Key: []byte("k"), RangeEnd: []byte(end), SortTarget: pb.RangeRequest_CREATE, Limit: 1,
				}
				go func() { done <- call(oldest) }()
				synctest.Wait()
				if got := deps.Budget.Stats().Waiting; got != waiting {
					t.Errorf("%s up to %s: %d requests wait, want %d", name, end, got, waiting)
				}
				for _, p := range processors {
					p.Release()
				}
				if err := <-done; err != nil {
					t.Errorf("%s up to %s: %v", name, end, err)
				}
				awaitReturned(t, deps.Budget)
			}
		}
	})
}

// A transaction that only reads can try again with more memory. So it must not be refused for the largest pairs that
// its range could have selected.
func TestReadingTransactionIsNotChargedForOtherPairs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const small = 5000
		large := slices.Repeat([][]byte{make([]byte, 100_000)}, 200)
		f := newFake()
		deps := f.deps()
		deps.LimitedKV, deps.Budget = searched{measured{f}, storeWith(t, small, large...)}, budget.New(16<<20)
		h := startWith(t, f, deps, Options{})
		oldest := rangeOp(&pb.RangeRequest{
			Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: pb.RangeRequest_CREATE, Limit: small,
		})
		resp := must(pb.NewKVClient(h.conn).Txn(h.ctx, &pb.TxnRequest{Success: []*pb.RequestOp{oldest}}))(t)
		if got := len(resp.Responses[0].GetResponseRange().Kvs); got != small {
			t.Errorf("got %d pairs, want %d", got, small)
		}
	})
}
