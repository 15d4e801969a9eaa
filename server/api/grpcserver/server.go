package grpcserver

import (
	"context"
	"errors"
	"maps"
	"math"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/stats"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Config contains the settings of a server. Codec and MaxMessageBytes are required.
type Config struct {
	// Codec encodes and decodes all messages. The data that it gets to decode is never reused, so messages may point into it. The server
	// keeps the buffers of an encoded message, but not their list, which may be reused when SendMsg has returned. If a decoding error has a gRPC
	// status, the client gets this status.
	Codec encoding.CodecV2
	// MaxMessageBytes is the maximum size of a received message, before and after decompression.
	MaxMessageBytes int
	// MaxStreams is the maximum number of open calls on a connection. 0 means no limit.
	MaxStreams uint32
	// MaxCallBytes returns the memory for all open calls, apart from large messages. It is called with a lock held, and must not block.
	// If it is nil, there is no limit. Calls that do not fit fail with the error Crowded.
	MaxCallBytes func() int64
	Crowded      error
	// Spare reserves memory for compressing a response to the call of ctx. It must not block, and returns nil if there is no room. The
	// response is then sent uncompressed. If Spare is nil, there is no limit.
	Spare func(ctx context.Context, bytes int64) (release func())

	// MinPingInterval is the minimum time between the pings of a client that receives no responses.
	MinPingInterval time.Duration
	// If a client sends nothing for IdleTime, it gets a ping. If it then sends nothing for PingTimeout, it is disconnected. An IdleTime
	// of 0 disables these pings.
	IdleTime, PingTimeout time.Duration

	// Credentials performs the handshake of each connection, and tells handlers who the client is.
	Credentials credentials.TransportCredentials
	// HTTP, if not nil, serves the requests with TLS that are no gRPC calls. Proxies send both on one connection.
	// MinPingInterval does not apply to such connections, because etcd serves them with net/http, which has no limit.
	HTTP http.Handler
	// Arrived adds values to the context of a call. It is called in the order in which the calls arrive on a connection, and must not block.
	Arrived func(ctx context.Context, method string) context.Context
	Unary   grpc.UnaryServerInterceptor
	Stream  grpc.StreamServerInterceptor
	// Stats gets the events ConnBegin, ConnEnd, InHeader, Begin, InPayload, OutPayload and End.
	Stats stats.Handler
}

func (c *Config) limitsStreams() bool { return c.MaxStreams > 0 && c.MaxStreams < math.MaxUint32 }

// Requests manages the memory for the large requests of all connections.
type Requests interface {
	// Reserve blocks until there is memory for a request, or ctx is done. client identifies the connection. release returns the memory.
	Reserve(ctx context.Context, client any, bytes int64) (release func(), err error)
}

// Server is a gRPC server. Services must be registered before the first call of Serve. All other methods are safe for concurrent use.
type Server struct {
	cfg      Config
	methods  map[string]*method // by path, such as "/etcdserverpb.KV/Put"
	services map[string]grpc.ServiceInfo

	compressing chan struct{} // has an element for each large response that is being compressed

	direct    *conn // has the calls of Direct
	workers   workers
	callBytes atomic.Int64   // approximate memory of all open calls
	early     atomic.Int64   // the early bytes of all connections; see wide.go
	serving   sync.WaitGroup // calls of Serve, and the readers of connections
	handlers  sync.WaitGroup
	stopping  chan struct{} // closed by Stop and GracefulStop, with mu held

	mu struct {
		sync.Mutex
		listeners map[*closeOnce]struct{}
		conns     map[*conn]net.Listener
	}
}

// method is a registered method. Either unary or stream is set.
type method struct {
	grpc.StreamServerInfo
	service any
	unary   grpc.MethodHandler
	stream  grpc.StreamHandler
}

// New returns a server without services.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, methods: map[string]*method{}, services: map[string]grpc.ServiceInfo{}, stopping: make(chan struct{})}
	s.compressing = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	s.mu.listeners, s.mu.conns = map[*closeOnce]struct{}{}, map[*conn]net.Listener{}
	s.direct = newDirectConn(s)
	return s
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	info := grpc.ServiceInfo{Metadata: desc.Metadata}
	add := func(m grpc.MethodInfo, unary grpc.MethodHandler, stream grpc.StreamHandler) {
		path := "/" + desc.ServiceName + "/" + m.Name
		kind := grpc.StreamServerInfo{FullMethod: path, IsClientStream: m.IsClientStream, IsServerStream: m.IsServerStream}
		s.methods[path] = &method{kind, service, unary, stream}
		info.Methods = append(info.Methods, m)
	}
	for _, m := range desc.Methods {
		add(grpc.MethodInfo{Name: m.MethodName}, m.Handler, nil)
	}
	for _, m := range desc.Streams {
		add(grpc.MethodInfo{Name: m.StreamName, IsClientStream: m.ClientStreams, IsServerStream: m.ServerStreams}, nil, m.Handler)
	}
	s.services[desc.ServiceName] = info
}

// GetServiceInfo returns the registered services by name. The caller must not modify the result.
func (s *Server) GetServiceInfo() map[string]grpc.ServiceInfo { return s.services }

// Serve serves the connections of l, and closes l when it returns. It returns nil once the server is stopped, and
// grpc.ErrServerStopped if that happened before the call. If requests is nil, large requests do not wait for memory.
func (s *Server) Serve(l net.Listener, requests Requests) error {
	closing := &closeOnce{Listener: l}
	defer closing.Close()
	if !s.begin(func() { s.mu.listeners[closing] = struct{}{} }) {
		return grpc.ErrServerStopped
	}
	defer s.end(func() { delete(s.mu.listeners, closing) })
	memory := NewIntake(requests)
	const firstPause, longestPause = 5 * time.Millisecond, time.Second
	for pause := firstPause; ; {
		socket, err := l.Accept()
		var passing interface{ Temporary() bool }
		switch {
		case err == nil:
			pause = firstPause
			s.accept(l, socket, memory)
		case s.isStopping() || closing.closed.Load():
			return nil
		case errors.As(err, &passing) && passing.Temporary(): // for example, the process has no free file descriptor
			select {
			case <-time.After(pause):
			case <-s.stopping:
			}
			pause = min(2*pause, longestPause)
		default:
			return err
		}
	}
}

// closeOnce is a listener that may be closed more than once.
type closeOnce struct {
	net.Listener
	once   sync.Once
	closed atomic.Bool
}

func (l *closeOnce) Close() (err error) {
	l.closed.Store(true)
	l.once.Do(func() { err = l.Listener.Close() })
	return err
}

func (s *Server) accept(from net.Listener, socket net.Conn, requests *Intake) {
	c := newConn(s, socket, requests)
	if !s.begin(func() { s.mu.conns[c] = from }) {
		c.close()
		return
	}
	go func() {
		defer s.end(func() { delete(s.mu.conns, c) })
		c.serve()
	}()
}

// begin calls register, and makes Stop wait for a call of end. It returns false, and does neither, if the server is stopping.
func (s *Server) begin(register func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isStopping() {
		return false
	}
	register()
	s.serving.Add(1)
	return true
}

func (s *Server) end(unregister func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	unregister()
	s.serving.Done()
}

func (s *Server) isStopping() bool {
	return routine.Closed(s.stopping)
}

// Stop closes all listeners and connections, and cancels the open calls. It does not wait for their handlers.
func (s *Server) Stop() {
	s.direct.end()
	s.stop((*conn).close)
}

// GracefulStop closes all listeners, and tells clients to send new calls elsewhere. It returns when all open calls have ended. Stop may
// be called meanwhile.
func (s *Server) GracefulStop() {
	s.stop((*conn).drain)
	s.handlers.Wait()
}

// DrainExcept begins GracefulStop for all listeners but one. It returns when their connections have ended.
func (s *Server) DrainExcept(kept net.Listener) {
	s.mu.Lock()
	listeners, conns := slices.Collect(maps.Keys(s.mu.listeners)), maps.Clone(s.mu.conns)
	s.mu.Unlock()
	for _, l := range listeners {
		if l.Listener != kept {
			l.Close()
		}
	}
	var draining sync.WaitGroup
	for c, from := range conns {
		if from != kept {
			draining.Go(func() { c.drain(); <-c.lifetime.Done() })
		}
	}
	draining.Wait()
}

// stop closes the listeners, calls end for each connection, and waits until all connections are closed.
func (s *Server) stop(end func(*conn)) {
	s.mu.Lock()
	if !s.isStopping() {
		close(s.stopping)
	}
	listeners, conns := slices.Collect(maps.Keys(s.mu.listeners)), slices.Collect(maps.Keys(s.mu.conns))
	s.mu.Unlock()
	for _, l := range listeners {
		l.Close()
	}
	for _, c := range conns {
		go end(c) // closing a TLS connection can block
	}
	s.serving.Wait()
	s.workers.stop()
}
