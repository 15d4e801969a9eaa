package apply

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// A member on which no call waits for the results must reach the same state as the others, without reading pairs.
func TestUnansweredCommandsReadNothing(t *testing.T) {
	everything := func() *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}}}
	}
	remove := func(from, to string) *pb.DeleteRangeRequest {
		return &pb.DeleteRangeRequest{Key: []byte(from), RangeEnd: []byte(to), PrevKv: true}
	}
	commands := func() []*pb.InternalRaftRequest {
		return []*pb.InternalRaftRequest{
			{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("new")}}},
				everything(),
				{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{everything()}}}},
				{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove("k000", "k002")}},
			}}},
			{DeleteRange: remove("k002", "k004")},
			{Range: everything().GetRequestRange()},
		}
	}
	pairs := func(unanswered bool) (in []int, hash uint32) {
		m := newMachine(t, filepath.Join(t.TempDir(), "db"))
		for i := range 10 {
			m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: []byte("v")}})
		}
		m.index++
		results := m.Apply(raftnode.Entry{
			Index: m.index, Term: 1, Commands: commands(),
			Unanswered: func(*pb.InternalRaftRequest) bool { return unanswered },
		})
		for _, result := range results {
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		txn := results[0].Value.(*pb.TxnResponse)
		if len(txn.Responses) != 4 || txn.Responses[3].GetResponseDeleteRange().Deleted != 2 {
			t.Errorf("response to the transaction: %v", txn)
		}
		ranged, _ := results[2].Value.(*pb.RangeResponse)
		in = []int{
			len(txn.Responses[1].GetResponseRange().Kvs),
			len(txn.Responses[2].GetResponseTxn().Responses[0].GetResponseRange().Kvs),
			len(txn.Responses[3].GetResponseDeleteRange().PrevKvs),
			len(results[1].Value.(*pb.DeleteRangeResponse).PrevKvs),
			len(ranged.GetKvs()),
		}
		state, err := m.Store.HashKV(context.Background(), 0)
		if err != nil {
			t.Fatal(err)
		}
		return in, state.Hash
	}
	answered, hash := pairs(false)
	if fmt.Sprint(answered) != "[11 11 2 2 7]" {
		t.Errorf("pairs in answered results: %v", answered)
	}
	unanswered, same := pairs(true)
	if fmt.Sprint(unanswered) != "[0 0 0 0 0]" {
		t.Errorf("pairs in unanswered results: %v", unanswered)
	}
	if same != hash {
		t.Errorf("the states differ: hash %x when answered, %x when not", hash, same)
	}
}

// A comparison of a range reads the range in pieces. It must cover all keys.
func TestCompareLongRange(t *testing.T) {
	m := newMachine(t, filepath.Join(t.TempDir(), "db"))
	var puts []*pb.InternalRaftRequest
	for i := range 2*comparedKeys + 1 {
		puts = append(puts, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%05d", i), Value: []byte("same")}})
	}
	m.apply(puts...)
	succeeds := func(target pb.Compare_CompareTarget, compare *pb.Compare) bool {
		compare.Target, compare.Key, compare.RangeEnd = target, []byte("k"), []byte("l")
		result := m.apply(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Compare: []*pb.Compare{compare}}})[0]
		if result.Err != nil {
			t.Fatal(result.Err)
		}
		return result.Value.(*pb.TxnResponse).Succeeded
	}
	value := &pb.Compare{TargetUnion: &pb.Compare_Value{Value: []byte("same")}}
	version := &pb.Compare{TargetUnion: &pb.Compare_Version{Version: 1}}
	if !succeeds(pb.Compare_VALUE, value) || !succeeds(pb.Compare_VERSION, version) {
		t.Error("the comparison failed, although all pairs are equal")
	}
	m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%05d", 2*comparedKeys), Value: []byte("other")}})
	if succeeds(pb.Compare_VALUE, value) || succeeds(pb.Compare_VERSION, version) {
		t.Error("the comparison succeeded, although the last pair differs")
	}
}
