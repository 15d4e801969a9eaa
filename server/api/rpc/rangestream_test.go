package rpc_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestRangeStream compares the pieces of a range of 35 keys with those of an etcd server.
func TestRangeStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		for i := range 35 {
			h.put(fmt.Sprintf("k%02d", i), "v")
		}
		k, l := []byte("k"), []byte("l")
		for _, test := range []struct {
			name    string
			request *pb.RangeRequest
			want    string
		}{
			{"all", &pb.RangeRequest{Key: k, RangeEnd: l}, "10 20 5(count 35)"},
			{"by value without order", &pb.RangeRequest{Key: k, RangeEnd: l, SortTarget: 4}, "10 20 5(count 35)"},
			{"limit inside", &pb.RangeRequest{Key: k, RangeEnd: l, Limit: 12}, "10 2(more count 35)"},
			{"limit at a border", &pb.RangeRequest{Key: k, RangeEnd: l, Limit: 10}, "10(more count 35)"},
			{"small limit", &pb.RangeRequest{Key: k, RangeEnd: l, Limit: 5}, "5(more count 35)"},
			{"limit of all", &pb.RangeRequest{Key: k, RangeEnd: l, Limit: 35}, "10 20 5(count 35)"},
			{"count", &pb.RangeRequest{Key: k, RangeEnd: l, CountOnly: true, Limit: 3}, "0(count 35)"},
			{"exactly one piece", &pb.RangeRequest{Key: k, RangeEnd: []byte("k10")}, "10(count 10)"},
			{"one key", &pb.RangeRequest{Key: []byte("k07")}, "1(count 1)"},
			{"nothing", &pb.RangeRequest{Key: []byte("x")}, "0(count 0)"},
			{"inverted", &pb.RangeRequest{Key: l, RangeEnd: k}, "0(count 0)"},
			{"old revision", &pb.RangeRequest{Key: k, RangeEnd: l, Revision: 5}, "4(count 4)"},
			{"future", &pb.RangeRequest{Key: k, Revision: 500},
				"etcdserver: mvcc: required revision is a future revision"},
			{"descending", &pb.RangeRequest{Key: k, SortOrder: 2}, "RangeStream does not support custom sort orders"},
			{"filter", &pb.RangeRequest{Key: k, MinModRevision: 4}, "RangeStream does not support revision filters"},
			{"no key", &pb.RangeRequest{MinModRevision: 4}, "etcdserver: key is not provided"},
		} {
			if got := pieces(h, test.request); got != test.want {
				t.Errorf("%s: got %s, want %s", test.name, got, test.want)
			}
		}
		request := &pb.RangeRequest{Key: k, RangeEnd: l, KeysOnly: true, Serializable: true}
		stream := must(pb.NewKVClient(h.conn).RangeStream(h.ctx, request))(t)
		next := 0
		for {
			m, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			for _, kv := range must(m, err)(t).RangeResponse.Kvs {
				if string(kv.Key) != fmt.Sprintf("k%02d", next) || kv.Value != nil {
					t.Errorf("key %d is %v", next, kv)
				}
				next++
			}
		}
		if next != 35 {
			t.Errorf("received %d keys, want 35", next)
		}
	})
}

// If a request has a sort target, but no sort order, a stream must contain the same pairs in the same order as
// the response to a Range.
func TestSortedRangeStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		for i := range 35 {
			h.put(fmt.Sprintf("k%02d", i), fmt.Sprintf("v%02d", 34-i))
		}
		for _, limit := range []int64{0, 12, 35} {
			r := &pb.RangeRequest{
				Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: pb.RangeRequest_VALUE, Limit: limit,
			}
			whole := must(pb.NewKVClient(h.conn).Range(h.ctx, r))(t)
			stream := must(pb.NewKVClient(h.conn).RangeStream(h.ctx, r))(t)
			joined := &pb.RangeResponse{}
			for {
				m, err := stream.Recv()
				if errors.Is(err, io.EOF) {
					break
				}
				proto.Merge(joined, must(m, err)(t).RangeResponse)
			}
			rpc.WantEqual(t, fmt.Sprint("limit ", limit), joined, whole)
			if first := string(joined.Kvs[0].Value); limit == 0 && first != "v00" {
				t.Errorf("the first value is %s", first)
			}
		}
	})
}

// TestRangeStreamSizes checks that pieces grow if values are small, and shrink if values are large.
func TestRangeStreamSizes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t, cluster.Configure(maxRequest(1000)))
		for i := range 200 {
			value := "small"
			if i >= 30 {
				value = strings.Repeat("large", 100)
			}
			h.put(fmt.Sprintf("k%03d", i), value)
		}
		got := pieces(h, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
		// A piece of less than 500 bytes doubles the number of pairs in the next one, and a piece of more than 2000
		// bytes halves it. In the end, each piece has two large pairs, which take about 1000 bytes.
		if want := "10 20 40 20 10 5" + strings.Repeat(" 2", 47) + " 1(count 200)"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// pieces formats a stream: the number of pairs in each message, and the additional fields of the last one.
func pieces(h *harness, r *pb.RangeRequest) string {
	h.t.Helper()
	stream := must(pb.NewKVClient(h.conn).RangeStream(h.ctx, r))(h.t)
	var out []string
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return strings.Join(out, " ")
		}
		if err != nil {
			return message(err)
		}
		piece := fmt.Sprint(len(m.RangeResponse.Kvs))
		if header := m.RangeResponse.Header; header != nil {
			if !h.isComplete(header) || header.Revision != h.revision() {
				h.t.Errorf("header %v", header)
			}
			more := ""
			if m.RangeResponse.More {
				more = "more "
			}
			piece += fmt.Sprintf("(%scount %d)", more, m.RangeResponse.Count)
		} else if m.RangeResponse.More || m.RangeResponse.Count != 0 {
			h.t.Errorf("a piece before the last one has more fields than its pairs: %v", m)
		}
		out = append(out, piece)
	}
}
