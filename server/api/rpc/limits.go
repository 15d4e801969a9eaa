package rpc

import (
	"context"
	"net"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota/limits"
)

// awaitTurn blocks until the limits allow a read whose permissions were already checked. This may take long, so call it before
// reserving memory or pinning a revision.
func (s *service) awaitTurn(ctx context.Context, allowed access, ranges ...limits.Range) error {
	if !s.Self.Limits.Active() {
		return nil
	}
	return s.Self.Limits.Read(ctx, ranges, allowed.id.Username, func() string { return addressOf(ctx) })
}

// rangesOf returns the ranges of a read-only transaction.
func rangesOf(r *pb.TxnRequest) (ranges []limits.Range) {
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			ranges = append(ranges, limits.Range{Key: op.GetRequestRange().GetKey(), End: op.GetRequestRange().GetRangeEnd()})
		}
	}
	return ranges
}

// GatewayClient is the metadata key with which the JSON gateway passes on the address of its client. The connection does not identify the
// client, because all calls of the gateway share one connection in memory.
const GatewayClient = gatewayPrefix + "client"

// GatewayRequest is the metadata key with which the JSON gateway passes on the ID of the HTTP request.
const GatewayRequest = gatewayPrefix + "request"

// clientAddress returns the address from which a call comes, or nil if it is unknown.
func clientAddress(ctx context.Context) net.Addr {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return nil
	}
	if p.Addr.Network() == "bufconn" {
		// A client of the gateway can send this key, too. The last value is the one that the gateway has added.
		if passed := metadata.ValueFromIncomingContext(ctx, GatewayClient); len(passed) > 0 {
			return httpClient(passed[len(passed)-1])
		}
	}
	return p.Addr
}

// httpClient is the address of a client of the JSON gateway.
type httpClient string

func (httpClient) Network() string  { return "tcp" }
func (c httpClient) String() string { return string(c) }

// addressOf returns the address from which a call comes, or "" if it is unknown.
func addressOf(ctx context.Context) string {
	if address := clientAddress(ctx); address != nil {
		return address.String()
	}
	return ""
}
