package rpc

import (
	"context"
	"testing"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A watch starts at the revision at which its stream arrived, even if its handler starts after a later put was applied.
func TestWatchBeginsWhenItArrives(t *testing.T) {
	h := start(t, newFake(), Options{})
	h.put("k", "before")
	s := newService(h.deps(), Options{})
	ctx := s.noteArrival(h.ctx, "/etcdserverpb.Watch/Watch")
	h.put("k", "after")
	if got := arrivedWith(ctx); got != 2 {
		t.Errorf("the stream arrived at revision %d, want 2", got)
	}
	late := context.WithValue(h.ctx, arrivalKey{}, arrival{2, time.Now().Add(-maxArrivalAge)})
	if got := arrivedWith(late); got != 0 {
		t.Errorf("a late request uses revision %d, want 0", got)
	}
}

// If a client sends a put right after its request to watch, it must receive the event of that put.
func TestPutRightAfterWatch(t *testing.T) {
	h := start(t, newFake(), Options{})
	for range 300 {
		ctx, cancel := context.WithTimeout(h.ctx, time.Minute)
		stream := must(pb.NewWatchClient(h.conn).Watch(ctx))(t)
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")},
		}}); err != nil {
			t.Fatal(err)
		}
		put := must(pb.NewKVClient(h.conn).Put(ctx, &pb.PutRequest{Key: []byte("k")}))(t)
		created := must(stream.Recv())(t)
		event := must(stream.Recv())(t)
		if !created.Created || len(event.Events) != 1 || event.Events[0].Kv.ModRevision != put.Header.Revision {
			t.Fatalf("got %v and %v after the put at revision %d", created, event, put.Header.Revision)
		}
		cancel()
	}
}

// If a create request is not the first request of its stream, its watch starts when the request
// arrives. So it does not include earlier puts.
func TestLaterWatchBeginsLater(t *testing.T) {
	h := start(t, newFake(), Options{})
	stream := must(pb.NewWatchClient(h.conn).Watch(h.ctx))(t)
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}); err != nil {
		t.Fatal(err)
	}
	put := must(pb.NewKVClient(h.conn).Put(h.ctx, &pb.PutRequest{Key: []byte("k")}))(t)
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")},
	}}); err != nil {
		t.Fatal(err)
	}
	if created := must(stream.Recv())(t); created.Header.Revision != put.Header.Revision {
		t.Errorf("the watch was created at revision %d, after a put at %d", created.Header.Revision, put.Header.Revision)
	}
}
