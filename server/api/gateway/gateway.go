package gateway

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	description "github.com/upkeep-kv/upkeep/proto/gateway"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

// OpenAPIPath is the path of the OpenAPI description.
const OpenAPIPath = "/v3/openapi.json"

// Config configures a Gateway. Only Dial is required.
type Config struct {
	// Dial connects to the gRPC server of the member.
	Dial func(context.Context) (net.Conn, error)
	// Direct returns a faster equivalent of the connection that Dial has opened. Close does not end the calls that
	// bypass this connection, so the gRPC server must be stopped first.
	Direct func(grpc.ClientConnInterface) grpc.ClientConnInterface
	// ClientKey is the metadata key under which the gRPC server gets the address of the client. If it is empty, the address is not passed.
	ClientKey string
	// RequestKey is the metadata key under which the gRPC server gets the ID of the HTTP request, for Gateway.Request. If it is empty, the
	// ID is not passed.
	RequestKey string
	// MaxMessageBytes is the maximum size of a message for the gRPC server. Its JSON text may be
	// maxInflation times as large. The default is 2 MiB.
	MaxMessageBytes int
	// MaxTxnOps is the maximum length of a list in a transaction. It determines how deep a message may be, and how many elements it may have.
	// The default is 128.
	MaxTxnOps int
	// BodyTimeout is the maximum time to receive a request that consists of a single message. The default is 5 minutes.
	BodyTimeout time.Duration
	// Requests manages the memory for large requests. If nil, large requests do not wait for memory.
	Requests Requests
	// IgnoresCommonName reports whether clients are authenticated by the common name in their certificates. The gateway
	// cannot pass this name to the gRPC server, so it refuses requests with such a certificate. nil means false.
	IgnoresCommonName func() bool
	Logger            *zap.Logger // optional
}

// Requests manages the memory for the large requests of all clients.
type Requests interface {
	// Reserve blocks until the memory is available, or ctx is done. The parameter client is a comparable value that
	// identifies the sender of the request, so that waiting clients can take turns. The caller must call release to free
	// the memory.
	Reserve(ctx context.Context, client any, bytes int64) (release func(), err error)
}

// maxInflation is the maximum factor by which a message is larger in JSON than in gRPC. Keys and values need 4/3, because
// JSON contains them in base64. Small numbers need more, because JSON also contains the names of their fields.
const maxInflation = 4

const (
	defaultMaxMessageBytes = 2 << 20
	defaultBodyTimeout     = 5 * time.Minute
)

// The flow control windows of a stream, and of the connection to the gRPC server.
const streamWindowBytes, windowBytes = 64 << 10, 4 << 20

// Gateway is an http.Handler for all paths below /v3/.
type Gateway struct {
	Config
	memory *grpcserver.Intake // for Requests; nil if that is nil

	// built guards handler, conn and err. The first request or Close sets them, and they never change again.
	built   sync.Once
	handler http.Handler
	conn    *grpc.ClientConn // nil if there was an error, or if Close was called first
	err     error

	mu struct {
		sync.Mutex
		closed bool
		// upgraded contains the websockets. Gateway.Close closes them, because the HTTP server no longer does.
		upgraded map[*websocket.Conn]struct{}
		requests sync.WaitGroup // call Add only with the lock held, and never after closed is set
		// running contains the requests that may call the gRPC server, by their IDs. lastID is the latest ID.
		running map[string]*body
		lastID  uint64
	}
}

// New returns a gateway. It does not connect to the member yet.
func New(c Config) *Gateway {
	c.MaxMessageBytes = cmp.Or(c.MaxMessageBytes, defaultMaxMessageBytes)
	c.BodyTimeout = cmp.Or(c.BodyTimeout, defaultBodyTimeout)
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	g := &Gateway{Config: c, memory: grpcserver.NewIntake(c.Requests)}
	g.mu.upgraded, g.mu.running = map[*websocket.Conn]struct{}{}, map[string]*body{}
	return g
}

// Close ends all requests, and waits for them. The HTTP server must be closed, too, because requests may block on clients
// that do not read their responses. Closing the server disconnects these clients.
func (g *Gateway) Close() {
	g.mu.Lock()
	g.mu.closed = true
	for conn := range g.mu.upgraded {
		conn.Close()
	}
	g.mu.Unlock()
	g.built.Do(func() { g.err = errClosed })
	if g.conn != nil {
		g.conn.Close()
	}
	g.mu.requests.Wait()
}

var errClosed = status.Error(codes.Unavailable, "etcdserver: server stopped")

// enter registers a request. It returns false if the gateway is closed.
func (g *Gateway) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.closed {
		g.mu.requests.Add(1)
	}
	return !g.mu.closed
}

func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !g.enter() {
		writeError(w, r, errClosed)
		return
	}
	defer g.mu.requests.Done()
	switch {
	case r.URL.Path == OpenAPIPath && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, description.OpenAPI()) // an error means that the client has disconnected
		return
	case g.nameless(r):
		http.Error(w, commonNameRefused, http.StatusBadRequest)
		return
	}
	g.built.Do(func() { g.handler, g.err = g.build() })
	if g.err != nil {
		writeError(w, r, g.err)
		return
	}
	g.handler.ServeHTTP(w, r)
}

// build connects to the member, and returns the handlers.
func (g *Gateway) build() (http.Handler, error) {
	conn, err := grpc.NewClient("passthrough:///member",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return g.Dial(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
		grpc.WithDisableServiceConfig(),
		// With fixed windows, a stream whose client does not read uses little memory in the gateway. By default, gRPC enlarges the windows.
		grpc.WithStaticStreamWindowSize(streamWindowBytes), grpc.WithStaticConnWindowSize(windowBytes),
	)
	if err != nil {
		return nil, err
	}
	mux := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, newMarshaler()),
		runtime.WithErrorHandler(handleError),
		runtime.WithStreamErrorHandler(handleStreamError),
		// As with etcd, clients send tokens and other metadata in headers that begin with Grpc-Metadata-. They cannot
		// override the keys that origin sets.
		runtime.WithLegacyHeaderMatching(),
		runtime.WithMetadata(g.origin),
	)
	var calls grpc.ClientConnInterface = conn
	if g.Direct != nil {
		calls = g.Direct(conn)
	}
	if err := register(mux, etcdNames{calls}); err != nil {
		conn.Close()
		return nil, err
	}
	g.conn = conn
	restores := restorer{mux: mux, upkeep: upkeeppb.NewUpkeepClient(conn)}
	return restores.before(g.websockets(g.limited(mux))), nil
}

// origin returns the metadata with the address of the client and the ID of its request.
func (g *Gateway) origin(_ context.Context, r *http.Request) metadata.MD {
	origin := metadata.MD{}
	if g.ClientKey != "" {
		origin.Set(g.ClientKey, r.RemoteAddr)
	}
	if b, ok := r.Context().Value(bodyKey{}).(*body); ok && g.RequestKey != "" {
		origin.Set(g.RequestKey, b.id)
	}
	return origin
}

// begin registers a request, so that Request finds it. The caller must call end at the end of the request.
func (g *Gateway) begin(b *body) (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.lastID++
	b.id = strconv.FormatUint(g.mu.lastID, 10)
	g.mu.running[b.id] = b
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.mu.running, b.id)
	}
}

// Request returns a context and a function that disconnects the client of an HTTP request. The context is canceled at the end of the
// request, or earlier if the gateway no longer needs the responses to the calls that it has made for the request.
//
// All requests share one connection to the gRPC server, so the server cannot disconnect a slow client by closing this connection.
func (g *Gateway) Request(id string) (lifetime context.Context, disconnect func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b := g.mu.running[id]; b != nil {
		return b.holdResponses(), func() { g.disconnect(id) }
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return ended, cancel
}

// Progress returns the time at which the gateway began to write the latest part of the response to an HTTP request. It returns zero before
// the first part, and after the end of the request.
func (g *Gateway) Progress(id string) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.mu.running[id]
	if b == nil {
		return time.Time{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.progress
}

// disconnect cancels a request, and interrupts the writing of its response. The HTTP server then closes the connection.
func (g *Gateway) disconnect(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b := g.mu.running[id]; b != nil { // otherwise, the connection may already serve another request
		b.cancel(nil)
		_ = b.control.SetWriteDeadline(time.Unix(1, 0))
	}
}

// commonNameRefused is sent to clients, so it is exactly etcd's text.
const commonNameRefused = "CommonName of client sending a request against gateway will be ignored and not used as expected"

// nameless reports whether the client is authenticated by the common name in its certificate, which the gateway cannot pass on.
func (g *Gateway) nameless(r *http.Request) bool {
	return r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && r.TLS.PeerCertificates[0].Subject.CommonName != "" &&
		g.IgnoresCommonName != nil && g.IgnoresCommonName()
}
