package likeetcd

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/api/httpapi"
	"github.com/upkeep-kv/upkeep/server/config"
)

// A defragmentation takes leastDefrag, plus defragPerByte for the data in use. etcd 3.7 took about a second for 100 MB.
const (
	leastDefrag   = 20 * time.Millisecond
	defragPerByte = 10 * time.Nanosecond
)

// block makes calls wait during a defragmentation.
type block struct {
	lifted atomic.Pointer[chan struct{}] // closed at the end of the current defragmentation; nil if there is none
	index  atomic.Uint64                 // the applied index at its start
}

// impose blocks the member until lift is called. Only one goroutine may call it.
func (b *block) impose(applied uint64) (lift func()) {
	b.index.Store(applied)
	lifted := make(chan struct{})
	b.lifted.Store(&lifted)
	return func() {
		b.lifted.Store(nil)
		close(lifted)
	}
}

// await returns when the current defragmentation, if any, has ended.
func (b *block) await(ctx context.Context) error {
	lifted := b.lifted.Load()
	if lifted == nil {
		return nil
	}
	select {
	case <-*lifted:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// downloads counts the snapshots that clients are reading. etcd cannot replace its file until they have ended.
type downloads struct {
	open  atomic.Int64
	ended chan struct{} // capacity 1
}

func (d *downloads) begin() (end func()) {
	d.open.Add(1)
	return func() {
		d.open.Add(-1)
		routine.Signal(d.ended)
	}
}

// await returns when no download is open, or when ctx ends. Only one goroutine may call it.
func (d *downloads) await(ctx context.Context) {
	for d.open.Load() > 0 && routine.Await(ctx, d.ended) == nil {
	}
}

// awaitApply blocks a request that etcd answers only after it has applied the log. Such a request fails if the defragmentation lasts until a
// request timeout after start.
func (e *Etcd) awaitApply(ctx context.Context, start time.Time) error {
	ctx, cancel := context.WithDeadlineCause(ctx, start.Add(e.self.Config.RequestTimeout()), raftnode.ErrTimeout)
	defer cancel()
	return e.block.await(ctx)
}

// AwaitRenewal blocks a renewal, or a request for a TTL, that another member has forwarded, if the log has grown during
// a defragmentation. etcd would first have to apply the new entries. e may be nil.
func (e *Etcd) AwaitRenewal(ctx context.Context) error {
	if e == nil || e.self.Node.CommittedIndex() <= e.block.index.Load() {
		return nil
	}
	return e.awaitApply(ctx, time.Now())
}

// awaitBefore blocks a unary call during a defragmentation, unless etcd would execute it.
func (e *Etcd) awaitBefore(ctx context.Context, req any) error {
	switch r := req.(type) {
	case *pb.MemberListRequest, *pb.MoveLeaderRequest, *healthpb.HealthCheckRequest, *healthpb.HealthListRequest:
		return nil // these do not use the database
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest:
		return nil // Propose delays the response
	case *pb.TxnRequest:
		if slices.ContainsFunc(slices.Concat(r.Success, r.Failure), func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil }) {
			return nil
		}
	case *pb.AlarmRequest:
		return nil // like a write
	}
	return e.block.await(ctx)
}

// blockedStream passes no message in either direction during a defragmentation.
type blockedStream struct {
	grpc.ServerStream
	block *block
}

func (s blockedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.block.await(s.Context())
}

func (s blockedStream) SendMsg(m any) error {
	if err := s.block.await(s.Context()); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// Health returns a State whose health checks over HTTP wait during a defragmentation, and fail if the leader changes.
func (e *Etcd) Health(s httpapi.State) httpapi.State {
	return blockedHealth{s, &e.block, e.self.Node}
}

type blockedHealth struct {
	httpapi.State
	block *block
	node  *raftnode.Node
}

func (h blockedHealth) Read(ctx context.Context, linearizable bool) error {
	if err := h.block.await(ctx); err != nil {
		return err
	}
	if !linearizable {
		return h.State.Read(ctx, false)
	}
	return underOneLeader(h.node, func() error { return h.State.Read(ctx, true) })
}

// defragCall is a call of Defragment.
type defragCall struct {
	// length is the length of the block, if the client has chosen it. The call then returns without waiting for the end of the block, so
	// that a test can act in the meantime.
	length time.Duration
	result chan defragResult // capacity 1
}

type defragResult struct {
	response *pb.DefragmentResponse
	err      error
}

// Defragment passes a call to [Etcd.Defragmentations]. It does not wait for other members.
func (e *Etcd) Defragment(ctx context.Context) (*pb.DefragmentResponse, error) {
	call := defragCall{result: make(chan defragResult, 1)}
	if values := metadata.ValueFromIncomingContext(ctx, config.DefragTimeKey); len(values) > 0 {
		var err error
		call.length, err = time.ParseDuration(values[0])
		if err != nil || call.length <= 0 {
			return nil, status.Errorf(codes.InvalidArgument, "%s is %q, but must be a positive duration such as 30s", config.DefragTimeKey, values[0])
		}
	}
	select {
	case e.defrags <- call:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case r := <-call.result:
		return r.response, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// AfterDefrag calls f as soon as no defragmentation blocks the member, which it can do after its call has returned. It
// does not wait for this. The block ends at the latest when the member stops. e may be nil.
func (e *Etcd) AfterDefrag(f func()) {
	if e != nil {
		if lifted := e.block.lifted.Load(); lifted != nil {
			go func() { <-*lifted; f() }()
			return
		}
	}
	f()
}

// Defragmentations executes the defragmentations that clients request, until ctx ends. They continue if the client disconnects.
func (e *Etcd) Defragmentations(ctx context.Context) {
	for call := range routine.Each(ctx, e.defrags) {
		e.defragment(ctx, call)
	}
}

// defragment defragments the database, and blocks the member until the copy is complete, the length of the block has
// passed, and no client reads a snapshot.
func (e *Etcd) defragment(ctx context.Context, call defragCall) {
	sizes := e.self.Backend.Sizes()
	start, length := time.Now(), cmp.Or(call.length, leastDefrag+time.Duration(sizes.Live()+sizes.Pending)*defragPerByte)
	lift := e.block.impose(e.self.Node.AppliedIndex())
	response, err := e.executor.PeerService().Defragment(pace.Until(ctx, start.Add(length)), &pb.DefragmentRequest{})
	if err != nil {
		lift()
		call.result <- defragResult{nil, err}
		return
	}
	e.committed()
	endMetric := e.self.Metrics.DefragBlocks()
	response.DurationNanos = int64(max(length, time.Since(start)))
	response.LongestPauseNanos = response.DurationNanos
	if call.length > 0 {
		call.result <- defragResult{response, nil}
	}
	_ = routine.Sleep(ctx, length-time.Since(start)) // if the member stops, the copy is complete anyway
	e.downloads.await(ctx)
	endMetric()
	lift()
	if call.length == 0 {
		call.result <- defragResult{response, nil}
	}
}
