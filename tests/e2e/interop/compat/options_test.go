package compat

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// TestRangeOptions sends every combination of range options in four ways: as a unary call, as a stream, inside a
// transaction that only reads, and inside one that also writes. Every stream with a filter is refused, so streams with
// several filters are left out.
func TestRangeOptions(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	p := startPair(t, setting{members: 1})
	defer p.stop()
	if err := p.fillForOptions(); err != nil {
		t.Fatal(err)
	}
	all := rangeOptions(p.rev)
	steps := make(chan step)
	var differ struct {
		sync.Mutex
		steps []error
	}
	compare := func(st step) {
		if got, want := p.ours.do(st), p.theirs.do(forEtcd(st)); !got.equal(want) {
			differ.Lock()
			defer differ.Unlock()
			differ.steps = append(differ.steps, fmt.Errorf("%v\nupkeep: %v\netcd:   %v", st, got, want))
		}
	}
	var asking sync.WaitGroup
	for range 2 * runtime.GOMAXPROCS(0) {
		asking.Go(func() {
			for st := range steps {
				compare(st)
			}
		})
	}
	for _, r := range all {
		steps <- step{req: r}
		if filters(r) < 2 {
			steps <- step{req: r, method: rangeStream}
		}
	}
	for chunk := range slices.Chunk(all, 100) {
		txn := &pb.TxnRequest{}
		for _, r := range chunk {
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
		}
		steps <- step{req: txn}
	}
	close(steps)
	asking.Wait()
	// These transactions create revisions, which appear in the answers. They must run one after the other.
	for chunk := range slices.Chunk(all, 100) {
		put := &pb.PutRequest{Key: []byte("z"), Value: []byte("z")}
		txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
		for _, r := range chunk {
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
		}
		compare(step{req: txn})
	}
	t.Logf("%d combinations", len(all))
	for _, err := range differ.steps[:min(len(differ.steps), 5)] {
		t.Error(err)
	}
	if n := len(differ.steps); n > 0 {
		t.Errorf("%d answers differ", n)
	}
}

// etcd promises no order for pairs that tie, but its sort is stable for up to 12 pairs. Programs that read the keys of
// one transaction in the order of their revisions may rely on this without knowing it.
func TestTiesInSmallRanges(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	p := startPair(t, setting{members: 1})
	defer p.stop()
	play := func(req proto.Message) {
		if err := p.play(step{req: req}); err != nil {
			t.Fatal(err)
		}
	}
	for keys := range slices.Chunk([]byte("hcjaelbgkdif"), 4) {
		txn := &pb.TxnRequest{}
		for _, key := range keys {
			put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte{key}, Value: []byte{key % 3}}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
		}
		play(txn)
	}
	for target := range pb.RangeRequest_SortTarget_name {
		for _, order := range []pb.RangeRequest_SortOrder{pb.RangeRequest_ASCEND, pb.RangeRequest_DESCEND} {
			for _, limit := range []int64{0, 1, 5} {
				play(&pb.RangeRequest{
					Key: []byte("a"), RangeEnd: []byte("z"), Limit: limit,
					SortTarget: pb.RangeRequest_SortTarget(target), SortOrder: order,
				})
			}
		}
	}
}

// forEtcd returns the step to send to etcd, which needs help with a sort target without a sort order:
//
//   - With a limit, the order is added, because etcd would sort only the first keys.
//   - A stream becomes a unary call, because etcd would send some keys twice: it sorts each piece separately, and
//     continues after the last key of the piece. Upkeep's stream must return the same pairs as the unary call.
func forEtcd(st step) step {
	st.req = proto.Clone(st.req)
	help := func(r *pb.RangeRequest) {
		if r.GetSortTarget() == pb.RangeRequest_KEY || r.SortOrder != pb.RangeRequest_NONE || filters(r) > 0 {
			return
		}
		st.method = ""
		if r.Limit > 0 {
			r.SortOrder = pb.RangeRequest_ASCEND
		}
	}
	switch r := st.req.(type) {
	case *pb.RangeRequest:
		help(r)
	case *pb.TxnRequest:
		for _, op := range r.Success {
			help(op.GetRequestRange())
		}
	}
	return st
}

// filters returns the number of revision filters in the request.
func filters(r *pb.RangeRequest) (n int) {
	for _, rev := range []int64{r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision} {
		if rev != 0 {
			n++
		}
	}
	return n
}

// fillForOptions writes keys that have a different order for each sort target: key, version, create revision, mod
// revision and value. No two keys have the same value for any of these, because etcd would return such keys in random
// order.
func (p *pair) fillForOptions() error {
	put := func(i, value int) error {
		return p.play(step{req: &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), Value: fmt.Appendf(nil, "v%02d", value)}})
	}
	const keys = 13 // so many that a stream needs two messages
	for n := range keys {
		if err := put(n*5%keys, keys+n); err != nil {
			return err
		}
	}
	for n := range keys {
		i := n * 7 % keys
		for range i * 3 % keys {
			if err := put(i, 0); err != nil {
				return err
			}
		}
		if err := put(i, i*11%keys); err != nil {
			return err
		}
	}
	return nil
}

// rangeOptions returns all combinations of options. rev is the newest revision.
func rangeOptions(rev int64) (all []*pb.RangeRequest) {
	both := []bool{false, true}
	vary := func(change func(r *pb.RangeRequest, i int), n int) {
		var more []*pb.RangeRequest
		for _, r := range all {
			for i := range n {
				next := proto.Clone(r).(*pb.RangeRequest)
				change(next, i)
				more = append(more, next)
			}
		}
		all = more
	}
	all = []*pb.RangeRequest{{Key: []byte("k"), RangeEnd: []byte("l")}}
	vary(func(r *pb.RangeRequest, i int) { r.SortTarget = pb.RangeRequest_SortTarget(i) }, 5)
	vary(func(r *pb.RangeRequest, i int) { r.SortOrder = pb.RangeRequest_SortOrder(i) }, 3)
	limits := []int64{0, 1, 5, math.MaxInt64, -1}
	vary(func(r *pb.RangeRequest, i int) { r.Limit = limits[i] }, len(limits))
	// The last six puts change one key. Between them, its version ties with that of another key.
	vary(func(r *pb.RangeRequest, i int) { r.Revision = int64(i) * (rev - 6) }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.KeysOnly = both[i] }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.CountOnly = both[i] }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.Serializable = both[i] }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.MinModRevision = int64(i) * rev / 3 }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.MaxModRevision = int64(i) * (rev - 3) }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.MinCreateRevision = int64(i) * 4 }, 2)
	vary(func(r *pb.RangeRequest, i int) { r.MaxCreateRevision = int64(i) * 11 }, 2)
	return all
}
