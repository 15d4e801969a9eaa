package rpc_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// asIs is a codec that sends raw bytes, and ignores received messages.
type asIs struct{}

func (asIs) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}
func (asIs) Unmarshal(mem.BufferSlice, any) error { return nil }
func (asIs) Name() string                         { return "proto" }

// FuzzStreams sends arbitrary requests on a watch stream or a keep-alive stream. Each request is preceded by a byte
// with its length. After that, another client must still be able to create a watcher.
func FuzzStreams(f *testing.F) {
	frame := func(requests ...proto.Message) (all []byte) {
		for _, r := range requests {
			data, err := proto.Marshal(r)
			if err != nil || len(data) > 255 {
				f.Fatal(len(data), err)
			}
			all = append(append(all, byte(len(data))), data...)
		}
		return all
	}
	create := func(r *pb.WatchCreateRequest) *pb.WatchRequest {
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
	}
	cancel := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 1}},
	}
	progress := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	f.Add(true, frame(create(&pb.WatchCreateRequest{Key: []byte("k"), WatchId: 1, PrevKv: true}),
		cancel, cancel, progress))
	f.Add(true, frame(create(&pb.WatchCreateRequest{RangeEnd: []byte{0}, StartRevision: 1}),
		progress, &pb.WatchRequest{}))
	f.Add(true, frame(create(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: -1, WatchId: -1}),
		create(&pb.WatchCreateRequest{Key: []byte("z"), RangeEnd: []byte("a"), Fragment: true, ProgressNotify: true})))
	f.Add(false, frame(&pb.LeaseKeepAliveRequest{ID: 1}, &pb.LeaseKeepAliveRequest{ID: -1}))
	f.Fuzz(func(t *testing.T, watch bool, data []byte) {
		virtual.Test(t, func(t *testing.T) {
			h := start(t)
			method := "/etcdserverpb.Lease/LeaseKeepAlive"
			if watch {
				method = "/etcdserverpb.Watch/Watch"
			}
			ctx, end := context.WithCancel(h.ctx)
			defer end()
			stream := must(h.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method,
				grpc.ForceCodecV2(asIs{})))(t)
			for len(data) > 0 {
				n := min(int(data[0]), len(data)-1)
				if stream.SendMsg(data[1:1+n]) != nil {
					break
				}
				data = data[1+n:]
			}
			next := watchOf(h, ctx)
			next.create(&pb.WatchCreateRequest{Key: []byte("k")})
			if got := must(next.stream.Recv())(t); !got.Created || got.Canceled {
				t.Errorf("creating a watcher for another client: %v", got)
			}
		})
	})
}
