package engine

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// polled are the services that the console calls all the time.
var polled = []string{inspectpb.Inspect_ServiceDesc.ServiceName, upkeeppb.Upkeep_ServiceDesc.ServiceName}

// unary intercepts the calls with one request and one response.
func (o observer) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	c, _ := ctx.Value(callKey{}).(*call)
	if c != nil && path.Base(info.FullMethod) == "Status" { // of etcd's service and of Upkeep's
		o.showSizes(ctx, o.member)
	}
	if c == nil || slices.Contains(polled, path.Dir(info.FullMethod)[1:]) {
		return handler(ctx, request)
	}
	return o.answer(ctx, c, request, info.FullMethod, func(faults.Fault) (any, error) { return o.execute(ctx, c, request, info, handler) })
}

// answer executes a request under its fault, and adds it to the timeline.
func (o observer) answer(ctx context.Context, c *call, request any, method string, execute func(faults.Fault) (any, error)) (any, error) {
	text := cmp.Or(history.RequestText(request), path.Base(method))
	a, affected := faults.AccessOf(request)
	a.From, a.Member = c.from, o.member
	if a.Call == "defragment" || a.Call == "snapshot" {
		text += " " + o.member
	}
	answered := o.timeline.Ask(c.from.name, text)
	f, applied := faults.Fault{}, false
	if affected {
		f = o.injector.For(a)
		o.precede(ctx, c, f, a)
	}
	if a.Call == "defragment" {
		o.traffic.Add(diagnosis.Fact{Kind: diagnosis.Defragging, Member: o.member})
	}
	response, err := f.Suffer(ctx, c.answered, &o.bubble.Calls, func() (any, error) {
		return o.disturb(ctx, f.Kind, a, func() (any, error) {
			response, err := execute(f)
			applied = err == nil
			return response, err
		})
	})
	if affected {
		o.recordCall(ctx, c, a, f, applied, err)
	}
	o.space.showIn(response, o.member)
	answer := history.AnswerText(response, rpc.Status(err))
	switch {
	case f.Kind != "" && applied && err != nil:
		answer += " [fault: " + f.Kind + "; it was applied]"
	case f.Kind != "":
		answer += " [fault: " + f.Kind + "]"
	}
	answered(answer)
	return response, err
}

// execute lets the member handle a request, and records its effects.
func (o observer) execute(ctx context.Context, c *call, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (response any, err error) {
	if err := o.handover.drop(request, o.member); err != nil {
		return nil, err
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		// The usual handler returns the pairs already encoded, so the timeline could not show them.
		if kv, ok := info.Server.(pb.KVServer); ok {
			return kv.Range(ctx, r)
		}
	case *pb.LeaseRevokeRequest:
		o.ledger.revoking(r.ID, c.from)
		defer o.ledger.revoking(r.ID, nil)
	case *v3lockpb.LockRequest:
		defer o.kind.contend(o, r.Name, r.Lease)()
	case *v3electionpb.CampaignRequest:
		defer o.kind.contend(o, r.Name, r.Lease)()
	}
	if response, err = handler(ctx, request); err != nil {
		return nil, err
	}
	o.changes.Succeeded(c.from.name, request, response)
	o.recordChanges(diagnosis.Fact{Client: c.from.name}, request, response)
	if revoke, ok := request.(*pb.LeaseRevokeRequest); ok {
		o.revoked(revoke.ID) // the member may report the entry as applied only after it has answered
	}
	if granted, ok := response.(*pb.LeaseGrantResponse); ok {
		o.ledger.granted(granted.ID, c.from, o.firstRenewalDelay(ctx, c))
		if c.from.keep == verbs.KeepGranted {
			o.leases.renewed(c, o.member, granted.ID)
			o.leases.answered(c, granted.ID, granted.TTL)
		}
	}
	return response, nil
}

// firstRenewalDelay returns how long the command "advance" waits for the first renewal of a lease that was granted in a call.
func (o observer) firstRenewalDelay(ctx context.Context, c *call) time.Duration {
	agent := strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), " ")
	switch {
	case c.conn == nil || c.from.isShared() || c.from.keep == verbs.KeepGranted || o.settings.StrictLeases:
		return 0
	case c.from.streams.Load() > 0 || strings.Contains(agent, "grpc-go") || strings.Contains(agent, "grpc-node"):
		return cmp.Or(o.settings.clientTime, slowRenewal)
	}
	return promptRenewal
}

// stream intercepts the calls with streams.
func (o observer) stream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	switch c, _ := stream.Context().Value(callKey{}).(*call); {
	case c == nil:
	case strings.HasSuffix(info.FullMethod, ".Watch/Watch"):
		serve := func(w grpc.ServerStream) error { return handler(service, w) }
		return o.injector.ServeWatches(c.from, o.member, stream, serve)
	case strings.HasSuffix(info.FullMethod, ".Maintenance/Snapshot"):
		_, err := o.answer(stream.Context(), c, &pb.SnapshotRequest{}, info.FullMethod, func(f faults.Fault) (any, error) {
			if m := o.observed(); m != nil {
				m.downloads.Add(1)
				defer m.downloads.Add(-1)
			}
			return nil, handler(service, &download{ServerStream: stream, call: c, open: &o.bubble.Calls, breaks: f.Kind == verbs.LostAnswer})
		})
		return err
	case strings.HasSuffix(info.FullMethod, ".KV/RangeStream"):
		stream = &download{ServerStream: stream, call: c, open: &o.bubble.Calls}
	case strings.HasSuffix(info.FullMethod, ".Upkeep/Restore"):
		answered := o.timeline.Ask(c.from.name, "restore online")
		err := handler(service, stream)
		answered(history.AnswerText(nil, rpc.Status(err)))
		// The restore may have happened despite an error.
		o.compareExpected(context.WithoutCancel(stream.Context()), "a restore")
		return err
	case c.keeps:
		c.from.streams.Add(1)
		defer c.from.streams.Add(-1)
		renewals := &renewalStream{ServerStream: stream, cluster: o.Cluster, call: c, turn: make(chan struct{}, 1)}
		defer renewals.end()
		stream = renewals
	}
	return handler(service, stream)
}

// download is a stream of large responses. A frozen clock does not run while the member waits for the client to read them.
type download struct {
	grpc.ServerStream
	call *call
	open *vclock.Calls
	// breaks is set if the stream ends with an error after its first message.
	breaks, sent bool
}

func (d *download) SendMsg(message any) error {
	if d.breaks && d.sent {
		return raftnode.ErrTimeout
	}
	d.sent = true
	d.call.answered()
	defer d.call.resume(d.open)
	return d.ServerStream.SendMsg(message)
}
