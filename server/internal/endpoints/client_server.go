//lint:file-ignore SA1019 tracers of earlier releases need the deprecated server

package endpoints

import (
	"net"
	"net/http"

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
	DrainExcept(kept net.Listener)
	GracefulStop()
	Stop()
}

// newClientServer returns the gRPC server for clients. tracer may be nil, and so may pages, which is
// grpcserver.Config.HTTP.
//
// A program that embeds a member may have a tracer without the method StatsHandler, which release 0.3.0 has added. Such a tracer works only
// with the server of grpc-go. No other member uses that server.
func newClientServer(
	services rpc.Deps, options rpc.Options, tracer tracing.Tracer, pages http.Handler,
) (clientServer, error) {
	extra := grpcserver.Config{Credentials: tlsconfig.Terminated(), HTTP: pages}
	if i, ok := tracer.(tracing.Interceptor); ok {
		extra.Unary, extra.Stream = i.Interceptors()
	}
	if t, ok := tracer.(interface{ StatsHandler() stats.Handler }); ok {
		extra.Stats = t.StatsHandler()
	}
	if tracer == nil || extra.Stats != nil {
		return rpc.NewNativeServer(services, options, extra), nil
	}
	options.ServerOptions = []grpc.ServerOption{grpc.Creds(extra.Credentials), tracer.ServerOption()}
	if extra.Unary != nil {
		options.ServerOptions = append(options.ServerOptions, grpc.ChainUnaryInterceptor(extra.Unary), grpc.ChainStreamInterceptor(extra.Stream))
	}
	server, err := rpc.NewServer(services, options)
	return grpcGoServer{server}, err
}

// grpcGoServer is the server of grpc-go as a clientServer.
type grpcGoServer struct{ *grpc.Server }

func (s grpcGoServer) Serve(l net.Listener, requests grpcserver.Requests) error {
	return s.Server.Serve(grpcconn.NewLimitedListener(l, requests))
}

// DrainExcept drains all listeners, because grpc-go can make no exception.
func (s grpcGoServer) DrainExcept(net.Listener) { s.GracefulStop() }
