package endpoints

import (
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/upkeep-kv/upkeep/server/grpcconn"
	"github.com/upkeep-kv/upkeep/server/internal/grpcserver"
	"github.com/upkeep-kv/upkeep/server/rpc"
	"github.com/upkeep-kv/upkeep/server/tlsconfig"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

// clientServer is the gRPC server for clients.
type clientServer interface {
	// Serve serves the connections of l. If requests is nil, large requests do not wait for memory.
	Serve(l net.Listener, requests grpcserver.Requests) error
	GetServiceInfo() map[string]grpc.ServiceInfo
	GracefulStop()
	Stop()
}

// newClientServer returns Upkeep's own gRPC server. tracer may be nil.
//
// It returns the server of grpc-go instead if the tracer works only with that, or if the environment has UPKEEP_GRPC_SERVER=grpc-go. This
// switch is a way out in case a client does not work with our server. It exists only in version 0.3.
func newClientServer(services rpc.Deps, options rpc.Options, tracer tracing.Tracer) (clientServer, error) {
	extra := grpcserver.Config{Credentials: tlsconfig.Terminated()}
	if i, ok := tracer.(tracing.Interceptor); ok {
		extra.Unary, extra.Stream = i.Interceptors()
	}
	if t, ok := tracer.(interface{ StatsHandler() stats.Handler }); ok {
		extra.Stats = t.StatsHandler()
	}
	if os.Getenv("UPKEEP_GRPC_SERVER") != "grpc-go" && (tracer == nil || extra.Stats != nil) {
		return rpc.NewNativeServer(services, options, extra), nil
	}

	options.ServerOptions = append(options.ServerOptions, grpc.Creds(extra.Credentials))
	if tracer != nil {
		options.ServerOptions = append(options.ServerOptions, tracer.ServerOption())
	}
	if extra.Unary != nil {
		options.ServerOptions = append(options.ServerOptions, grpc.ChainUnaryInterceptor(extra.Unary), grpc.ChainStreamInterceptor(extra.Stream))
	}
	server, err := rpc.NewServer(services, options)
	if err != nil {
		return nil, err
	}
	return grpcGoServer{server}, nil
}

// grpcGoServer is the server of grpc-go as a clientServer.
type grpcGoServer struct{ *grpc.Server }

func (s grpcGoServer) Serve(l net.Listener, requests grpcserver.Requests) error {
	return s.Server.Serve(grpcconn.NewLimitedListener(l, requests))
}
