package rpc_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// watching is a watch stream with functions to send requests and check responses.
type watching struct {
	*harness
	stream grpc.BidiStreamingClient[pb.WatchRequest, pb.WatchResponse]
}

func watchOf(h *harness, ctx context.Context, options ...grpc.CallOption) *watching {
	h.t.Helper()
	return &watching{h, must(pb.NewWatchClient(h.conn).Watch(ctx, options...))(h.t)}
}

func (w *watching) create(r *pb.WatchCreateRequest) {
	w.t.Helper()
	if err := w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watching) cancel(id int64) {
	w.t.Helper()
	if err := w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
		CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watching) progress() {
	w.t.Helper()
	if err := w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{}}}); err != nil {
		w.t.Fatal(err)
	}
}

// next returns the next response as text: the revision in its header, and all fields that are set.
func (w *watching) next() string {
	w.t.Helper()
	r := must(w.stream.Recv())(w.t)
	if !w.isComplete(r.Header) {
		w.t.Errorf("header %v", r.Header)
	}
	var out strings.Builder
	fmt.Fprintf(&out, "@%d watch=%d", r.Header.Revision, r.WatchId)
	if r.Created {
		out.WriteString(" created")
	}
	if r.Canceled {
		out.WriteString(" canceled")
	}
	if r.CompactRevision != 0 {
		fmt.Fprintf(&out, " compact=%d", r.CompactRevision)
	}
	if r.CancelReason != "" {
		fmt.Fprintf(&out, " reason=%q", r.CancelReason)
	}
	for _, ev := range r.Events {
		fmt.Fprintf(&out, " %v:%s@%d", ev.Type, ev.Kv.Key, ev.Kv.ModRevision)
		if ev.PrevKv != nil {
			fmt.Fprintf(&out, "(%s)", ev.PrevKv.Value)
		}
	}
	return out.String()
}

func (w *watching) want(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		if got := w.next(); got != line {
			w.t.Errorf("got %s\nwant %s", got, line)
		}
	}
}

func TestWatchLive(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		w := watchOf(h, h.ctx)
		w.create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c"), PrevKv: true})
		w.want("@1 watch=0 created")
		// Events that are sent late may share a message, so wait for each event.
		h.put("a", "1")
		w.want("@2 watch=0 PUT:a@2")
		h.put("z", "1")
		h.put("a", "2")
		w.want("@4 watch=0 PUT:a@4(1)")
		h.del("a")
		w.want("@5 watch=0 DELETE:a@5(2)")

		// An empty key with the range end "\x00" means all keys. Filters exclude events.
		w.create(&pb.WatchCreateRequest{WatchId: 9, RangeEnd: []byte{0}, StartRevision: 2,
			Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}})
		w.want("@5 watch=9 created", "@5 watch=9 DELETE:a@5")
		w.cancel(0)
		w.want("@5 watch=0 canceled")
		w.cancel(77) // no such watcher, so there is no response
		h.del("z")
		w.want("@6 watch=9 DELETE:z@6")
	})
}

// TestWatchRefused checks that responses are in the order of the requests, including refused ones. The texts
// and IDs are the same as those of an etcd server.
func TestWatchRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		for range 3 {
			h.put("a", "v")
		}
		const refused = "@4 watch=-1 created canceled reason="
		compacted := refused + `"etcdserver: mvcc: required revision has been compacted"`
		w := watchOf(h, h.ctx)
		a, b := []byte("a"), []byte("b")
		w.create(&pb.WatchCreateRequest{Key: a})
		w.create(&pb.WatchCreateRequest{Key: a, WatchId: 7})
		w.create(&pb.WatchCreateRequest{Key: a, WatchId: 7})
		w.create(&pb.WatchCreateRequest{Key: a, WatchId: -9})
		w.create(&pb.WatchCreateRequest{Key: b, RangeEnd: a})
		w.create(&pb.WatchCreateRequest{Key: a, StartRevision: -1})
		w.create(&pb.WatchCreateRequest{Key: b, RangeEnd: a, StartRevision: -1, WatchId: 33})
		w.create(&pb.WatchCreateRequest{Key: a})
		w.want(
			"@4 watch=0 created",
			"@4 watch=7 created",
			refused+`"mvcc: duplicate watch ID provided on the WatchStream"`,
			"@4 watch=-9 created",
			refused+`"mvcc: watcher range is empty"`,
			compacted,
			compacted,
			"@4 watch=1 created",
		)
	})
}

func TestWatchCompacted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		for range 5 {
			h.put("a", "v")
		}
		must(h.client().Compact(h.ctx, 4))(t)
		w := watchOf(h, h.ctx)
		w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3})
		w.want("@6 watch=0 created", "@0 watch=0 canceled compact=4")
		w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 4})
		w.want("@6 watch=1 created", "@6 watch=1 PUT:a@4 PUT:a@5 PUT:a@6")
	})
}

func TestWatchProgress(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t, cluster.Configure(func(c *config.Config) { c.WatchProgressNotifyInterval = time.Second }))
		h.put("a", "v")
		w := watchOf(h, h.ctx)
		w.progress() // no watcher yet, so there is no response
		w.create(&pb.WatchCreateRequest{Key: []byte("a")})
		w.want("@2 watch=0 created")
		h.put("b", "v")
		w.progress()
		w.want("@3 watch=-1")
		w.create(&pb.WatchCreateRequest{Key: []byte("a"), WatchId: 5, ProgressNotify: true})
		w.want("@3 watch=5 created", "@3 watch=5")
	})
}

// TestWatchHalfClosed checks that a client still receives events after closing its side of the stream.
func TestWatchHalfClosed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		w := watchOf(h, h.ctx)
		w.create(&pb.WatchCreateRequest{Key: []byte("a")})
		if err := w.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		w.want("@1 watch=0 created")
		h.put("a", "v")
		w.want("@2 watch=0 PUT:a@2")
	})
}

func TestWatchFragments(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const limit = 1 << 10
		h := start(t)
		bound := grpcserver.MessageBytesFor(limit)
		value := strings.Repeat("v", bound/4)
		txn := &pb.TxnRequest{}
		for i := range 7 {
			put := &pb.PutRequest{Key: fmt.Append(nil, "k", i), Value: []byte(value)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		must(pb.NewKVClient(h.conn).Txn(h.ctx, txn))(t)
		h.put("k7", strings.Repeat("v", bound+1))
		h.member.Reconfigure(maxRequest(limit))
		h.conn = h.newConn()

		// There is one response for each of the two revisions. collect receives until it has all events.
		collect := func(fragment bool) (sizes []int, flags []bool, keys string) {
			ctx, cancel := context.WithCancel(h.ctx)
			defer cancel()
			w := watchOf(h, ctx)
			w.create(&pb.WatchCreateRequest{
				Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 2, Fragment: fragment,
			})
			for len(keys) < 16 {
				r := must(w.stream.Recv())(t)
				if r.Created {
					continue
				}
				sizes, flags = append(sizes, proto.Size(r)), append(flags, r.Fragment)
				for _, ev := range r.Events {
					keys += string(ev.Kv.Key)
				}
			}
			return sizes, flags, keys
		}
		wholeSizes, wholeFlags, keys := collect(false)
		if keys != "k0k1k2k3k4k5k6k7" {
			t.Errorf("keys %s", keys)
		}
		for i := range wholeSizes {
			if wholeFlags[i] {
				t.Errorf("received a fragment, which the watcher has not requested")
			}
		}
		sizes, flags, keys := collect(true)
		if keys != "k0k1k2k3k4k5k6k7" {
			t.Errorf("keys of fragments %s", keys)
		}
		flagged := 0
		for i, size := range sizes {
			if flags[i] {
				flagged++
			}
			if size >= bound && i != len(sizes)-1 { // the last one contains a single event that exceeds the limit
				t.Errorf("fragment %d of %d bytes, bound is %d", i, size, bound)
			}
		}
		if flagged == 0 || flags[len(flags)-1] {
			t.Errorf("flags %v: want some, and not the last", flags)
		}
		if len(sizes)-flagged != len(wholeSizes) {
			t.Errorf("%d fragments, %d of them flagged, make up %d responses", len(sizes), flagged, len(wholeSizes))
		}
	})
}

// TestClientWatch uses etcd's client, which merges fragments and resumes watches.
func TestClientWatch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		c := h.client()
		h.put("a", "1")
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(h.ctx))
		defer cancel()
		events := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(2), clientv3.WithPrevKV(),
			clientv3.WithFragment(), clientv3.WithCreatedNotify())
		if r := <-events; !r.Created {
			t.Errorf("first response %+v", r)
		}
		if r := <-events; len(r.Events) != 1 || !r.Events[0].IsCreate() {
			t.Errorf("history %+v", r)
		}
		must(c.Txn(h.ctx).Then(clientv3.OpPut("a", "2"), clientv3.OpPut("b", "2")).Commit())(t)
		r := <-events
		if len(r.Events) != 2 || r.Header.Revision != 3 || !r.Events[0].IsModify() ||
			string(r.Events[0].PrevKv.Value) != "1" {
			t.Errorf("events of one revision %+v", r)
		}
		if err := c.RequestProgress(ctx); err != nil {
			t.Fatal(err)
		}
		if r := <-events; !r.IsProgressNotify() || r.Header.Revision != 3 {
			t.Errorf("progress %+v", r)
		}
		compacted := c.Watch(h.ctx, "a", clientv3.WithRev(1<<40))
		must(c.Compact(h.ctx, 3))(t)
		old := c.Watch(h.ctx, "a", clientv3.WithRev(1))
		if r := <-old; r.CompactRevision != 3 || r.Err() == nil {
			t.Errorf("watch of a compacted revision: %+v", r)
		}
		cancel()
		for range events { //nolint:revive // drains until the client closes it
		}
		select {
		case r := <-compacted:
			t.Errorf("watch of a future revision: %+v", r)
		case <-time.After(10 * time.Millisecond):
		}
	})
}

// If a client sends a put right after its request to watch, it must receive the event of that put.
func TestPutRightAfterWatch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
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
	})
}

// If a create request is not the first request of its stream, its watch starts when the request
// arrives. So it does not include earlier puts.
func TestLaterWatchBeginsLater(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		stream := must(pb.NewWatchClient(h.conn).Watch(h.ctx))(t)
		cancel := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: cancel}); err != nil {
			t.Fatal(err)
		}
		put := must(pb.NewKVClient(h.conn).Put(h.ctx, &pb.PutRequest{Key: []byte("k")}))(t)
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")},
		}}); err != nil {
			t.Fatal(err)
		}
		if created := must(stream.Recv())(t); created.Header.Revision != put.Header.Revision {
			t.Errorf("the watch was created at revision %d, after a put at %d",
				created.Header.Revision, put.Header.Revision)
		}
	})
}
