package rpc

import (
	"context"
	"math"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/tap"

	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/internal/grpcserver"
)

// NewNativeServer returns Upkeep's own gRPC server with all services. Stop closes all streams. GracefulStop waits until the clients have
// closed them. To close open watches, cancel Options.Leaving.
//
// Options.ServerOptions is only for NewServer. Here, extra has the credentials, the handler for statistics, and interceptors that run after
// those of this package. Its other fields are set from deps and opts.
func NewNativeServer(deps Deps, opts Options, extra grpcserver.Config) *grpcserver.Server {
	s := newService(deps, opts)
	s.codec.lendsLists = true
	guard, cfg := newInterceptors(s.Deps, s.callers, s.opts), extra
	cfg.Codec, cfg.MaxMessageBytes, cfg.MaxStreams = s.codec, MaxMessageBytes(s.opts.MaxRequestBytes), s.opts.MaxConcurrentStreams
	cfg.MinPingInterval, cfg.IdleTime, cfg.PingTimeout = s.opts.KeepAliveMinTime, s.opts.KeepAliveInterval, s.opts.KeepAliveTimeout
	unary, stream := chainUnary(guard.unary, extra.Unary), chainStream(guard.stream, extra.Stream)
	cfg.Arrived, cfg.Unary, cfg.Stream = s.noteArrival, chainUnary(unary, opts.Unary), chainStream(stream, opts.Stream)
	if deps.Budget != nil {
		cfg.MaxCallBytes, cfg.Crowded = deps.Budget.Largest, Status(budget.ErrCrowded)
		cfg.Spare = s.reserveSpare
	}
	server := grpcserver.New(cfg)
	s.register(server)
	return server
}

// chainUnary returns an interceptor that runs inner within outer. inner may be nil.
func chainUnary(outer, inner grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	if inner == nil {
		return outer
	}
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		return outer(ctx, req, info, func(ctx context.Context, req any) (any, error) { return inner(ctx, req, info, handler) })
	}
}

// chainStream is like chainUnary, for streams.
func chainStream(outer, inner grpc.StreamServerInterceptor) grpc.StreamServerInterceptor {
	if inner == nil {
		return outer
	}
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		return outer(srv, stream, info, func(srv any, stream grpc.ServerStream) error { return inner(srv, stream, info, handler) })
	}
}

// NewServer is like NewNativeServer, but returns a server of grpc-go, which needs more processor time. To limit the memory for large
// requests, and to disconnect slow clients, serve a listener of package grpcconn.
func NewServer(deps Deps, opts Options) (*grpc.Server, error) {
	s := newService(deps, opts)
	guard := newInterceptors(s.Deps, s.callers, s.opts)
	if opts.Unary != nil {
		opts.ServerOptions = append(slices.Clip(opts.ServerOptions), grpc.ChainUnaryInterceptor(opts.Unary))
	}
	if opts.Stream != nil {
		opts.ServerOptions = append(slices.Clip(opts.ServerOptions), grpc.ChainStreamInterceptor(opts.Stream))
	}
	server := grpc.NewServer(append([]grpc.ServerOption{
		grpc.ForceServerCodecV2(s.codec),
		experimental.BufferPool(s.codec.buffers),
		grpc.MaxRecvMsgSize(MaxMessageBytes(s.opts.MaxRequestBytes)),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxConcurrentStreams(s.opts.MaxConcurrentStreams),
		// Workers are faster than a new goroutine for each call, because their stacks have already grown.
		grpc.NumStreamWorkers(64),
		// The default of 32 KiB would be most of the memory of an idle connection.
		grpc.ReadBufferSize(8 << 10),
		// With this window, a client needs permission to send more than 64 KiB of a request. Package grpcconn delays the permission.
		grpc.StaticStreamWindowSize(64<<10 - 1), grpc.StaticConnWindowSize(4 << 20),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: s.opts.KeepAliveMinTime}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: s.opts.KeepAliveInterval, Timeout: s.opts.KeepAliveTimeout}),
		grpc.InTapHandle(func(ctx context.Context, info *tap.Info) (context.Context, error) {
			return s.noteArrival(ctx, info.FullMethodName), nil
		}),
		grpc.UnaryInterceptor(guard.unary),
		grpc.StreamInterceptor(guard.stream),
	}, opts.ServerOptions...)...)
	s.register(server)
	return server, nil
}
