package perimeter

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
)

// This file applies Guard.CheckPeer to the servers on the peer port.

// ServerOptions returns the options for a gRPC server on the peer port.
func (g *Guard) ServerOptions() []grpc.ServerOption {
	unary := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := g.checkCall(ctx, info.FullMethod); err != nil {
			return nil, err
		}
		return next(ctx, req)
	}
	stream := func(server any, call grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if err := g.checkCall(call.Context(), info.FullMethod); err != nil {
			return err
		}
		return next(server, call)
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream)}
}

// checkCall lets any machine ask who runs at this address. Package joining checks a question that asks for more.
func (g *Guard) checkCall(ctx context.Context, method string) error {
	switch method {
	case peerpb.Joining_Ask_FullMethodName, peerpb.Peer_Members_FullMethodName, peerpb.Dialback_Digests_FullMethodName:
		return nil
	case peerpb.Peer_Raft_FullMethodName:
		// No list has the address of a removed member, but it must learn why it is refused.
		if g.Cluster.IsRemoved(transport.Caller(ctx)) {
			if err := g.Transport.CheckCaller(ctx); err != nil {
				return err
			}
		}
	}
	caller, _ := peer.FromContext(ctx) // a server always sets it
	return g.CheckPeer(ctx, caller.Addr.String())
}

// Handler guards the handler for members of etcd.
func (g *Guard) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := g.CheckPeer(r.Context(), r.RemoteAddr); err != nil {
			// After the status 403, etcd would believe that it was removed, and stop.
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}
