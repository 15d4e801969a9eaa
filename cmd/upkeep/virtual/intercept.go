package virtual

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// unary intercepts the calls with one request and one response.
func (o observer) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil {
		return handler(ctx, request)
	}
	response, err := handler(ctx, request)
	if err == nil {
		o.succeeded(ctx, c, request, response)
	}
	return response, err
}

// succeeded records the effects of a request.
func (o observer) succeeded(ctx context.Context, c *call, request, response any) {
	if granted, ok := response.(*pb.LeaseGrantResponse); ok {
		o.ledger.granted(granted.ID, c.from, firstRenewalDelay(ctx, c))
		if c.from.keep == verbs.KeepGranted {
			o.leases.renewed(c, o.member, granted.ID)
			o.leases.answered(c, granted.ID, granted.TTL)
		}
	}
	if revoke, ok := request.(*pb.LeaseRevokeRequest); ok {
		o.ledger.remove(revoke.ID)
	}
}

// firstRenewalDelay returns how long the command "advance" waits for the first renewal of a lease that was granted in a call.
func firstRenewalDelay(ctx context.Context, c *call) time.Duration {
	agent := strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), " ")
	switch {
	case c.conn == nil || c.from.isShared() || c.from.keep == verbs.KeepGranted:
		return 0
	case c.from.streams.Load() > 0 || strings.Contains(agent, "grpc-node"):
		return slowRenewal
	}
	return promptRenewal
}

// stream intercepts the calls with streams.
func (o observer) stream(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if c, _ := stream.Context().Value(callKey{}).(*call); c != nil && c.keeps {
		c.from.streams.Add(1)
		defer c.from.streams.Add(-1)
		stream = renewalStream{stream, &o.leases}
	}
	return handler(service, stream)
}

// renewalStream is a stream of renewals. It loses those of the leases that the command "crash" has abandoned.
type renewalStream struct {
	grpc.ServerStream
	leases *leases
}

func (s renewalStream) RecvMsg(message any) error {
	for {
		err := s.ServerStream.RecvMsg(message)
		if request, ok := message.(*pb.LeaseKeepAliveRequest); err != nil || !ok || !s.leases.isAbandoned(request.ID) {
			return err
		}
	}
}
