package apply

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A large range in a transaction is read after the transaction. The result must be the same as if the range had been read at
// its position in the transaction, whatever has changed since.
func TestLate(t *testing.T) {
	everything := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}}}
	put := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte("new")}}}
	}
	remove := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{
		Key: []byte("k"), RangeEnd: []byte("k2"), PrevKv: true,
	}}}
	for name, ops := range map[string][]*pb.RequestOp{
		"before":       {everything, put("k5")},
		"after":        {put("k5"), everything},
		"between":      {put("k5"), everything, put("k6"), everything},
		"delete first": {remove, everything},
		"delete later": {put("k0"), remove, everything},
		"nested":       {everything, {Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{put("k5"), everything}}}}},
	} {
		t.Run(name, func(t *testing.T) {
			answer := func(valueBytes int) (resp *pb.TxnResponse, late bool) {
				m := newMachine(t, filepath.Join(t.TempDir(), "db"))
				for i := range 10 {
					m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{
						Key: fmt.Appendf(nil, "k%d", i), Value: []byte(strings.Repeat("v", valueBytes)),
					}})
				}
				result := m.apply(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}})[0]
				if result.Err != nil {
					t.Fatal(result.Err)
				}
				value := result.Value
				if l, ok := value.(*Late); ok {
					late = true
					// Delete and compact the keys that the transaction has read.
					current := m.Store.Revision() + 1
					m.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}})
					compacted := m.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: current}})[0]
					var err error
					if value, err = l.Read(t.Context()); err != nil {
						t.Fatal(err)
					}
					<-compacted.Value.(CompactResult).Done() // blocks forever if a revision is still pinned
				}
				return value.(*pb.TxnResponse), late
			}
			want, late := answer(1)
			if late {
				t.Error("small ranges were read after the transaction")
			}
			got, late := answer(lateBytes)
			if !late {
				t.Error("large ranges were read during the transaction")
			}
			shorten(got)
			shorten(want)
			if !proto.Equal(got, want) {
				t.Errorf("got  %v\nwant %v", got, want)
			}
		})
	}
}

// A long search must not delay other commands, even if its result is small.
func TestLongSelectionIsLate(t *testing.T) {
	m := newMachine(t, filepath.Join(t.TempDir(), "db"))
	ops := []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}},
		{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{
			Key: []byte("k"), RangeEnd: []byte("l"), Limit: 1,
			SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND,
		}}},
	}
	for _, keys := range []int{10, 1000} {
		for i := range keys {
			m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%d", i)}})
		}
		value := m.apply(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}})[0].Value
		l, late := value.(*Late)
		if late {
			m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k later")}})
			var err error
			if value, err = l.Read(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		found := value.(*pb.TxnResponse).Responses[1].GetResponseRange()
		if late != (keys == 1000) || string(found.Kvs[0].Key) != "k" || found.Count != int64(keys)+1 || !found.More {
			t.Errorf("%d keys: late is %v, and the result is %v", keys, late, found)
		}
	}
}

// shorten replaces the old values, so that responses with values of different sizes can be compared.
func shorten(r *pb.TxnResponse) {
	for _, op := range r.Responses {
		for _, kv := range append(op.GetResponseRange().GetKvs(), op.GetResponseDeleteRange().GetPrevKvs()...) {
			if string(kv.Value) != "new" {
				kv.Value = []byte("old")
			}
		}
		if nested := op.GetResponseTxn(); nested != nil {
			shorten(nested)
		}
	}
}
