package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/gateway"
	"github.com/upkeep-kv/upkeep/server/httpapi"
	"github.com/upkeep-kv/upkeep/server/internal/grpcserver"
	"github.com/upkeep-kv/upkeep/server/internal/like"
	"github.com/upkeep-kv/upkeep/server/listen"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/rpc"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

// endpoints are the servers on the member's ports: gRPC and HTTP for clients, gRPC and some HTTP for peers, and HTTP for metrics.
type endpoints struct {
	cfg       settings
	listeners *listen.Listeners
	node      *raftnode.Node
	life      *lifetime
	logger    *zap.Logger
	like      *like.Etcd // nil without --like=etcd

	http    httpapi.Config
	version http.Handler   // serves /version to peers
	etcd    http.Handler   // serves the peers that run etcd
	tracer  tracing.Tracer // nil without --enable-distributed-tracing
	clients clientServer
	calls   sync.Once // starts clients; see serveCalls
	// requests is the memory budget for large requests of clients.
	requests grpcserver.Requests
	// leave makes clients reconnect to other members, and ends long-lived calls such as watches.
	leave    context.CancelFunc
	gateway  *gateway.Gateway // nil without --enable-grpc-gateway
	loopback net.Listener     // accepts the connection of the gateway
	peers    *grpc.Server
}

// open creates the servers but does not serve yet. services are the gRPC services for clients, and peers is the gRPC server for other
// members.
func (e *endpoints) open(services rpc.Deps, peers *grpc.Server, m *metrics.Metrics) (err error) {
	e.peers = peers
	leaving, leave := context.WithCancel(context.Background())
	e.leave = leave
	options := e.cfg.rpcOptions(leaving)
	options.Ready = e.life.ready
	options.GatewayRequest = func(id string) (context.Context, func()) { return e.gateway.Request(id) }
	options.GatewayProgress = func(id string) time.Time { return e.gateway.Progress(id) }
	if e.like != nil {
		services, options = e.like.Services(services), e.like.Options(options)
	}
	if e.tracer, err = e.openTracer(); err != nil {
		return err
	}
	if e.clients, err = newClientServer(services, options, e.tracer); err != nil {
		return err
	}
	for service, info := range e.clients.GetServiceInfo() {
		for _, method := range info.Methods {
			m.DeclareMethod(methodKind(method), service, method.Name)
		}
	}
	if e.cfg.EnableGRPCGateway {
		e.openGateway(services.Auth)
	}
	return nil
}

// servePeers serves the ports that must work without a quorum: those for peers and those for metrics.
func (e *endpoints) servePeers() {
	for _, l := range e.listeners.PeerGRPC {
		e.life.background.Go(func() { e.ended("peer gRPC", e.peers.Serve(l)) })
	}
	paths := http.NewServeMux()
	paths.Handle("/", e.etcd)
	paths.Handle("/version", e.version)
	e.serveHTTP(paths, e.listeners.PeerHTTP, true)
	e.serveHTTP(httpapi.MetricsHandler(e.http), e.listeners.MetricsHTTP, false)
}

// serveCalls starts to accept the gRPC connections of clients, unless it has already done so.
func (e *endpoints) serveCalls() {
	e.calls.Do(func() {
		for _, l := range e.listeners.ClientGRPC {
			e.life.background.Go(func() { e.ended("client gRPC", e.clients.Serve(l, e.requests)) })
		}
	})
}

// serveClients starts to serve clients. Connections that arrived earlier have waited in the listen queue and are served as well.
func (e *endpoints) serveClients() {
	e.serveCalls()
	if e.loopback != nil {
		// The gateway has already reserved memory for its requests. If they had to reserve more, they could all wait for each other.
		e.life.background.Go(func() { e.ended("gateway", e.clients.Serve(e.loopback, nil)) })
	}
	sharesPorts := len(e.cfg.ListenClientHTTPURLs) == 0 // otherwise, gRPC has its own
	e.serveHTTP(httpapi.ClientHandler(e.http), e.listeners.ClientHTTP, sharesPorts)
	for _, u := range e.cfg.ListenClientURLs {
		message := "serving client traffic insecurely; this is strongly discouraged!"
		if identity.IsSecure(&u) {
			message = "serving client traffic securely"
		}
		e.logger.Info(message, zap.String("address", u.Host+u.Path))
	}
	e.logger.Info("ready to serve client requests")
}

const (
	// readHeaderTimeout is the maximum time for a client to send the header of a request.
	readHeaderTimeout = 5 * time.Minute
	// idleTimeout is the time after which a connection without requests is closed.
	idleTimeout = 10 * time.Minute
)

// serveHTTP serves HTTP on the given ports. With TLS, gRPC calls can arrive there as well, because both use HTTP/2. If forwardCalls is set, the
// gRPC server of the same port receives them, and otherwise handler.
func (e *endpoints) serveHTTP(handler http.Handler, ports []listen.Port, forwardCalls bool) {
	for _, l := range ports {
		server := &http.Server{
			Handler: handler, ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout, ConnState: listen.ConnState,
		}
		if identity.IsSecure(&l.URL) {
			httpapi.PrepareTLS(server, forwardCalls)
		}
		e.life.background.Go(func() { e.ended("HTTP", server.Serve(l)) })
		e.life.background.Go(func() {
			<-e.life.stopping
			server.Close()
		})
	}
}

// ended logs the error that ended a listener, unless the server is stopping.
func (e *endpoints) ended(what string, err error) {
	if err != nil && !errors.Is(err, grpc.ErrServerStopped) && !e.life.isStopping() {
		e.logger.Error("a listener failed", zap.String("listener", what), zap.Error(err))
	}
}

// disconnect makes clients reconnect to other members, and ends long-lived calls such as watches. It waits for all other calls, because a
// client cannot know whether an interrupted write has been applied. The returned channel is closed when the last call has ended. This can
// happen after disconnect has returned, because some calls end only when the rest of the server stops.
func (e *endpoints) disconnect() <-chan struct{} {
	callsEnded := make(chan struct{})
	e.leave()
	go func() {
		defer close(callsEnded)
		e.clients.GracefulStop()
	}()
	e.awaitAnswers(callsEnded)
	if e.like != nil {
		e.clients.Stop() // as in etcd, the connections break, and no error tells the clients why
	}
	return callsEnded
}

// awaitLast waits for the last calls to end. It is called after the rest of the server has stopped, so nothing is left that a call could
// block on. A call that still runs after a request timeout is therefore a bug. It is logged and does not keep the process from exiting.
func (e *endpoints) awaitLast(callsEnded <-chan struct{}) {
	select {
	case <-callsEnded:
	case <-time.After(e.cfg.RequestTimeout()):
		e.logger.Error("a call did not end in time; the server stops anyway")
	}
}

// awaitAnswers waits until callsEnded is closed, for at most a request timeout. Without a leader, it returns early, because proposals
// cannot complete. This happens, for example, when all members are stopped at the same time.
func (e *endpoints) awaitAnswers(callsEnded <-chan struct{}) {
	timeout := time.NewTimer(e.cfg.RequestTimeout())
	defer timeout.Stop()
	for {
		changed := e.node.LeaderChanged()
		if e.node.Lead() == 0 {
			return
		}
		select {
		case <-callsEnded:
			return
		case <-timeout.C:
			return
		case <-changed:
		}
	}
}

// closeClients aborts the calls of clients and closes the gateway and the tracer.
func (e *endpoints) closeClients() {
	if e.clients != nil {
		e.clients.Stop()
	}
	if e.gateway != nil {
		e.gateway.Close()
	}
	if e.tracer != nil {
		e.tracer.Close()
	}
}

// closePeers aborts the calls of peers.
func (e *endpoints) closePeers() {
	if e.peers != nil {
		e.peers.Stop()
	}
}

// loopbackBytes is the size of the buffer between the gateway and the gRPC server, for each direction.
const loopbackBytes = 64 << 10

// openGateway opens the gateway, which serves JSON over HTTP. It is a client of the gRPC server and reaches it through an in-memory
// listener.
func (e *endpoints) openGateway(users rpc.Auth) {
	loopback := bufconn.Listen(loopbackBytes)
	e.loopback = loopback
	e.gateway = gateway.New(gateway.Config{
		Dial:              loopback.DialContext,
		ClientKey:         rpc.GatewayClient,
		RequestKey:        rpc.GatewayRequest,
		MaxMessageBytes:   rpc.MaxMessageBytes(int(e.cfg.MaxRequestBytes)),
		MaxTxnOps:         int(e.cfg.MaxTxnOps),
		Requests:          e.requests,
		IgnoresCommonName: func() bool { return e.cfg.ClientTLS.ClientCertAuth && users.Enabled() },
		Logger:            e.logger,
	})
	e.http.Gateway = e.gateway
}

// openTracer connects to the collector of traces. It returns nil without --enable-distributed-tracing.
func (e *endpoints) openTracer() (tracing.Tracer, error) {
	t := e.cfg.Tracing
	if !t.Enabled {
		return nil, nil
	}
	if e.cfg.OpenTracer == nil {
		return nil, errors.New("--enable-distributed-tracing: this program was built without a client for trace collectors")
	}
	e.logger.Info("distributed tracing enabled", zap.String("address", t.Address), zap.String("service-name", t.Service),
		zap.String("service-instance-id", t.InstanceID), zap.Int("sampling-rate", t.SamplingRate))
	return e.cfg.OpenTracer(tracing.Config{
		Address: t.Address, Service: t.Service, InstanceID: t.InstanceID, Version: Version, PerMillion: t.SamplingRate, Logger: e.logger,
	})
}

// methodKind returns the value of the metric label grpc_type for a method.
func methodKind(m grpc.MethodInfo) string {
	switch {
	case m.IsClientStream && m.IsServerStream:
		return "bidi_stream"
	case m.IsClientStream:
		return "client_stream"
	case m.IsServerStream:
		return "server_stream"
	}
	return "unary"
}
