package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/api/gateway"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/api/httpapi"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

// Config configures a relay. engine.Settings documents the fields for TLS.
type Config struct {
	Member *fleet.Member
	Fleet  *fleet.Fleet
	// Flags is the configuration of the process.
	Flags *config.Config
	// Observer sees each call before the process does.
	Observer interface {
		tracing.Tracer
		tracing.Interceptor
	}
	MemberTLS  tlsconfig.Settings
	ClientTLS  *tls.Config
	Identities []tls.Certificate
}

// Relay serves the clients of one process.
type Relay struct {
	Config
	unary   grpc.UnaryServerInterceptor
	stream  grpc.StreamServerInterceptor
	process upstream
	calls   *grpc.Server
	gateway *gateway.Gateway
	web     *http.Server
	serving sync.WaitGroup
}

// Open starts a relay, which takes over the listener.
func Open(l net.Listener, c Config) (*Relay, error) {
	target, err := url.Parse(c.Member.Place().ClientURL)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if c.ClientTLS != nil {
		keys, err := tlsconfig.Open(tlsconfig.Client, c.MemberTLS, c.Flags.TLS, zap.NewNop())
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l = tlsconfig.NewListener(l, keys.Server(), func(net.Addr, string, error) {})
	}
	r := &Relay{Config: c}
	r.unary, r.stream = c.Observer.Interceptors()
	r.process, err = dialUpstream(target.Host, c)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	pings := keepalive.EnforcementPolicy{MinTime: max(c.Flags.GRPCKeepAliveMinTime, 1)}
	if c.ClientTLS != nil { // as on the port of a member
		pings = keepalive.EnforcementPolicy{MinTime: 1, PermitWithoutStream: true}
	}
	r.calls = grpc.NewServer(
		grpc.UnknownServiceHandler(r.serve), grpc.StatsHandler(c.Observer.StatsHandler()),
		grpc.Creds(tlsconfig.Terminated()),
		grpc.MaxRecvMsgSize(math.MaxInt32),
		grpc.KeepaliveEnforcementPolicy(pings),
		grpc.MaxConcurrentStreams(uint32(c.Flags.MaxConcurrentStreams)),
	)
	loopback := bufconn.Listen(windowBytes)
	r.gateway = gateway.New(gateway.Config{
		Dial: loopback.DialContext, ClientKey: rpc.GatewayClient,
		MaxMessageBytes: grpcserver.MessageBytesFor(c.Flags.MaxRequestBytes), MaxTxnOps: int(c.Flags.MaxTxnOps),
		IgnoresCommonName: func() bool { return c.MemberTLS.ClientCertAuth && r.process.authenticates() },
	})
	silent, proxy := log.New(io.Discard, "", 0), httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, proxy.ErrorLog = &http.Transport{TLSClientConfig: c.ClientTLS, DisableKeepAlives: true}, silent
	routes := http.NewServeMux()
	routes.Handle("/", r.showDefrag(proxy))
	if c.Flags.EnableGRPCGateway {
		api := httpapi.ClientHandler(httpapi.Config{
			Gateway: r.gateway, Metrics: proxy, Origins: c.Flags.CORSOrigins, Hosts: c.Flags.HostWhitelist,
		})
		routes.Handle("/v3/", api)
		routes.Handle("/v3beta/", api)
	}
	r.web = &http.Server{Handler: routes, ErrorLog: silent, ReadHeaderTimeout: time.Minute}
	if c.ClientTLS != nil {
		httpapi.PrepareTLS(r.web, true)
	}
	forCalls, forWeb := httpapi.Split(l)
	// The servers return when close stops them.
	r.serving.Go(func() { _ = r.calls.Serve(forCalls) })
	r.serving.Go(func() { _ = r.calls.Serve(loopback) })
	r.serving.Go(func() { _ = r.web.Serve(forWeb) })
	return r, nil
}

// Drain tells the clients to send their next requests to other members, as a process does that stops gracefully.
func (r *Relay) Drain() { r.serving.Go(r.calls.GracefulStop) }

// Close ends all calls.
func (r *Relay) Close() {
	r.web.Close()
	r.gateway.Close()
	r.calls.Stop()
	r.process.close()
	r.serving.Wait()
}

// method describes the messages of a call.
type method struct {
	name              string // as the process knows it
	request, response protoreflect.MessageType
	unary             bool
}

// ownPrefix distinguishes the names of our generated code from those of etcd's.
const ownPrefix = "upkeep."

// methodNamed describes a method. The messages of an unknown one pass through as the unknown fields of an empty
// message.
func methodNamed(name string) method {
	empty := new(emptypb.Empty).ProtoReflect().Type()
	m := method{name: name, request: empty, response: empty}
	plain := strings.TrimPrefix(strings.TrimPrefix(name, "/"), ownPrefix)
	full := protoreflect.FullName(ownPrefix + strings.Replace(plain, "/", ".", 1))
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(full)
	d, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return m
	}
	service, _, _ := strings.Cut(plain, ".")
	if service == "etcdserverpb" || service == "v3lockpb" || service == "v3electionpb" {
		m.name = "/" + plain
	}
	// The generated code registers the messages together with their services.
	m.request, _ = protoregistry.GlobalTypes.FindMessageByName(d.Input().FullName())
	m.response, _ = protoregistry.GlobalTypes.FindMessageByName(d.Output().FullName())
	m.unary = !d.IsStreamingClient() && !d.IsStreamingServer()
	return m
}

// serve handles every call.
func (r *Relay) serve(_ any, client grpc.ServerStream) error {
	name, _ := grpc.MethodFromServerStream(client)
	m := methodNamed(name)
	if !m.unary {
		forward := func(_ any, client grpc.ServerStream) error { return r.forwardStream(m, client) }
		return apierror.Status(r.stream(nil, client, &grpc.StreamServerInfo{FullMethod: name}, forward))
	}
	request := m.request.New().Interface()
	if err := client.RecvMsg(request); err != nil {
		return err
	}
	info := &grpc.UnaryServerInfo{FullMethod: name}
	response, err := r.unary(client.Context(), request, info, func(ctx context.Context, request any) (any, error) {
		if err := admit(ctx, r.Fleet, r.Member, request); err != nil {
			return nil, err
		}
		response := m.response.New().Interface()
		if err := r.process.of(ctx).Invoke(onward(ctx), m.name, request, response); err != nil {
			return nil, err
		}
		r.Fleet.Root.Learn(request)
		return response, nil
	})
	if err != nil {
		return apierror.Status(err)
	}
	return client.SendMsg(response)
}

// onward returns the context for a forwarded call, with the metadata of the client.
func onward(ctx context.Context) context.Context {
	passed, _ := metadata.FromIncomingContext(ctx)
	delete(passed, rpc.GatewayClient)
	delete(passed, "grpc-accept-encoding") // the relay decodes the responses
	return metadata.NewOutgoingContext(ctx, passed)
}

// forwardStream passes messages in both directions until the process ends the stream.
func (r *Relay) forwardStream(m method, client grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(onward(client.Context()))
	defer cancel()
	var refusal atomic.Pointer[error] // the client gets this error, and not that of the cancelled call
	process, err := r.process.of(ctx).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, m.name)
	if err != nil {
		return err
	}
	send := func(request any) error {
		if err := admit(ctx, r.Fleet, r.Member, request); err != nil {
			refusal.Store(&err)
			return err
		}
		return process.SendMsg(request)
	}
	go func() { // ends when gRPC closes the client's stream, after the handler has returned
		if copyMessages(m.request, client.RecvMsg, send) == nil {
			_ = process.CloseSend() // an error also ends the other direction
		} else {
			cancel()
		}
	}()
	// If the connection has ended before the call was sent, Header ends the call. RecvMsg would repeat it, without the
	// client's later requests.
	_, _ = process.Header() // RecvMsg returns its error
	err = copyMessages(m.response, process.RecvMsg, client.SendMsg)
	return *cmp.Or(refusal.Load(), &err)
}

// copyMessages passes on messages until one of the two streams ends. It returns nil if that is its regular end.
func copyMessages(kind protoreflect.MessageType, receive, send func(any) error) error {
	for {
		message := kind.New().Interface()
		err := receive(message)
		if err == nil {
			err = send(message)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
