package rpc_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkCalls measures the CPU time of calls on a whole member, including that of a client that ignores the
// responses. It shows what the accelerators in server/api gain.
func BenchmarkCalls(b *testing.B) {
	h := start(b, cluster.Quota(-1), cluster.LongRun())
	h.put("one", "v")
	h.put("large", strings.Repeat("v", 500_000))
	h.putMany(0, 1000, strings.Repeat("v", 256))
	put := &pb.PutRequest{Key: []byte("put"), Value: make([]byte, 256)}
	get := &pb.RangeRequest{Key: []byte("one")}
	getLarge := &pb.RangeRequest{Key: []byte("large")}
	putLarge := &pb.PutRequest{Key: []byte("missing"), Value: make([]byte, 500_000), IgnoreValue: true} // is refused
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	for _, call := range []struct {
		name, method string
		request      proto.Message
	}{
		{"Put", "Put", put},
		{"Get", "Range", get},
		{"Range", "Range", all},
		{"GetLarge", "Range", getLarge},
		{"RefusedPutLarge", "Put", putLarge},
		{"Txn", "Txn", &pb.TxnRequest{Success: []*pb.RequestOp{rpc.PutOp(put), rpc.RangeOp(get)}}},
	} {
		check := func(b *testing.B, succeeded bool) {
			if succeeded != (call.request != putLarge) {
				b.Fatalf("the call succeeded: %v", succeeded)
			}
		}
		b.Run(call.name, func(b *testing.B) {
			b.ReportAllocs()
			request := any(must(proto.Marshal(call.request))(b))
			method, raw := "/etcdserverpb.KV/"+call.method, grpc.ForceCodecV2(asIs{})
			proctime.Loop(b, nil, func() { check(b, h.conn.Invoke(h.ctx, method, request, nil, raw) == nil) })
		})
		b.Run(call.name+"JSON", func(b *testing.B) {
			request := must(protojson.Marshal(call.request))(b)
			web, url := h.web(), h.member.ClientURL()+"/v3/kv/"+strings.ToLower(call.method)
			proctime.Loop(b, nil, func() {
				resp := must(web.Post(url, "application/json", bytes.NewReader(request)))(b)
				defer resp.Body.Close()
				must(io.Copy(io.Discard, resp.Body))(b)
				check(b, resp.StatusCode == http.StatusOK)
			})
		})
	}
}

// BenchmarkWatchers is like BenchmarkCalls, for the delivery of 20 concurrent puts to the watchers of their key.
func BenchmarkWatchers(b *testing.B) {
	for _, test := range []struct{ streams, watchers int }{{50, 1}, {5, 20}} {
		b.Run(fmt.Sprintf("%dx%d", test.streams, test.watchers), func(b *testing.B) {
			h := start(b, cluster.Quota(-1), cluster.LongRun())
			const puts = 20
			var pending sync.WaitGroup
			for range test.streams {
				w := watchOf(h, h.ctx, grpc.ForceCodecV2(countingEvents{&pending}))
				for range test.watchers {
					w.create(&pb.WatchCreateRequest{Key: []byte("k")})
					must(w.stream.Recv())(b)
				}
				go func() {
					for errOf(w.stream.Recv()) == nil {
					}
				}()
			}
			value := strings.Repeat("v", 256)
			proctime.Loop(b, nil, func() {
				pending.Add(puts * test.streams * test.watchers)
				for range puts {
					pending.Go(func() { h.put("k", value) })
				}
				pending.Wait()
			})
		})
	}
}

// countingEvents is a codec that only counts the events in the responses of a watch.
type countingEvents struct{ pending *sync.WaitGroup }

func (countingEvents) Name() string { return "proto" }

func (countingEvents) Marshal(v any) (mem.BufferSlice, error) {
	data, err := proto.Marshal(v.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(data)}, err
}

func (c countingEvents) Unmarshal(data mem.BufferSlice, _ any) error {
	const eventsField = 11
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	for rest := whole.ReadOnlyData(); len(rest) > 0; {
		field, _, length := protowire.ConsumeField(rest)
		if field == eventsField {
			c.pending.Done()
		}
		rest = rest[length:]
	}
	return nil
}
