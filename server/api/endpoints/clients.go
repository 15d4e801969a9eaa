package endpoints

import (
	"container/list"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// reservedDescriptors is the number of file descriptors that are not available to clients. They are needed for the log, the database,
	// its copy during a defragmentation, backups, snapshots and the connections between members. The number is etcd's.
	reservedDescriptors = 150
	// Clients on this machine may exceed the limit by localConnections, and clients of the metrics port by probeConnections. So operators
	// and health checks can connect even if other clients have used up the limit.
	localConnections = 16
	probeConnections = 32
	// firstCallTimeout is the time that a connection has for its first answered request. After that, it may be closed in favor of a new
	// one.
	firstCallTimeout = 30 * time.Second
	// reportInterval is the minimum time between two log lines about refused connections.
	reportInterval = time.Minute
)

// Clients counts the connections of clients on all ports, and limits their number. A member without free file descriptors could neither
// write its log nor connect to the other members. The zero value has no limit.
//
// When the limit is reached, a new connection replaces the oldest one that has waited for its first answer for at least firstCallTimeout.
// If there is none, the new connection is accepted and closed immediately, so that the client tries another member. If it stayed in the
// kernel's backlog instead, it would look established: gRPC would wait 20 seconds for the server's settings before trying the next address,
// and a browser would show nothing. etcd's Go client connects to all members at the same time, so it uses the others in either case.
type Clients struct {
	max    int // 0 means no limit
	logger *zap.Logger

	mu struct {
		sync.Mutex
		open int
		// unanswered contains the connections that have not had an answered request yet, oldest first.
		unanswered list.List // of *clientConn
		refused    int64     // connections that were refused, or closed to make room for a new one
		reported   time.Time // time of the last log line about refused
	}
}

// Limit sets the limit, which depends on the number of file descriptors that the process may have open. descriptors is 0 if this number is
// unknown. Limit must be called before Listeners.Open.
func (c *Clients) Limit(descriptors uint64, logger *zap.Logger) {
	all := int(min(descriptors, math.MaxInt32))
	c.max, c.logger = all-min(reservedDescriptors, all/2), logger
}

// Max returns the limit, or 0 if there is none.
func (c *Clients) Max() int64 { return int64(c.max) }

// Open returns the number of open connections.
func (c *Clients) Open() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.mu.open)
}

// Refused returns the number of connections that were refused or closed because of the limit, before any of their requests was answered.
func (c *Clients) Refused() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.refused
}

// admit counts a new connection and returns it. The limit for this connection is c.max + aboveLimit. If the limit is reached, admit closes
// the oldest connection that has waited for its first answer for at least firstCallTimeout. If there is none, it refuses the new connection
// and returns nil.
func (c *Clients) admit(conn net.Conn, aboveLimit int) *clientConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.mu.open >= c.max+aboveLimit {
		c.refuseLocked(now)
		oldest := c.mu.unanswered.Front()
		if oldest == nil || now.Sub(oldest.Value.(*clientConn).since) < firstCallTimeout {
			return nil
		}
		oldest.Value.(*clientConn).closeLocked()
	}
	counted := &clientConn{Conn: conn, clients: c, since: now}
	counted.unanswered = c.mu.unanswered.PushBack(counted)
	c.mu.open++
	return counted
}

func (c *Clients) refuseLocked(now time.Time) {
	c.mu.refused++
	if now.Sub(c.mu.reported) < reportInterval {
		return
	}
	c.mu.reported = now
	c.logger.Warn("refused a client connection: the process has too few file descriptors; raise the limit "+
		"(LimitNOFILE= in a systemd unit, otherwise ulimit -n) and restart the member",
		zap.Int("open-connections", c.mu.open), zap.Int("max-connections", c.max), zap.Int64("refused-total", c.mu.refused))
}

// listener wraps l so that its connections are counted and limited. Their limit is c.max + aboveLimit.
func (c *Clients) listener(l net.Listener, aboveLimit int) net.Listener {
	if c.max == 0 {
		return l
	}
	return &clientListener{l, c, aboveLimit}
}

type clientListener struct {
	net.Listener
	clients    *Clients
	aboveLimit int
}

func (l *clientListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		aboveLimit := l.aboveLimit
		if isLocal(conn.RemoteAddr()) {
			aboveLimit = max(aboveLimit, localConnections)
		}
		if counted := l.clients.admit(conn, aboveLimit); counted != nil {
			return counted, nil
		}
		conn.Close()
	}
}

// isLocal reports whether a client is on this machine: it uses the loopback interface or a Unix socket.
func isLocal(client net.Addr) bool {
	tcp, ok := client.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// clientConn is a connection that Clients counts until it is closed.
type clientConn struct {
	net.Conn
	clients *Clients
	since   time.Time

	// Guarded by clients.mu.
	unanswered *list.Element // nil after the first answered request, and after Close
	closed     bool
}

func (c *clientConn) Close() error {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	return c.closeLocked()
}

func (c *clientConn) closeLocked() error {
	if !c.closed {
		c.closed = true
		c.clients.mu.open--
		c.answeredLocked()
	}
	return c.Conn.Close()
}

func (c *clientConn) answered() {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	c.answeredLocked()
}

func (c *clientConn) answeredLocked() {
	if c.unanswered != nil {
		c.clients.mu.unanswered.Remove(c.unanswered)
		c.unanswered = nil
	}
}

// clientConnOf returns the counted connection that conn wraps, or nil if there is none.
func clientConnOf(conn net.Conn) *clientConn {
	for {
		if counted, ok := conn.(*clientConn); ok {
			return counted
		}
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return nil
		}
		conn = wrapper.NetConn()
	}
}

// ConnState must be the ConnState hook of all HTTP servers for clients. A connection to such a server counts as answered as soon as it has
// sent the headers of a request, because the response may take long, for example when a client uploads a snapshot.
func ConnState(conn net.Conn, state http.ConnState) {
	if counted := clientConnOf(conn); counted != nil && state == http.StateActive {
		counted.answered()
	}
}

// grpcListener accepts connections for a gRPC server. Its clients may stay connected without ever sending a request.
type grpcListener struct{ net.Listener }

func (l grpcListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if counted := clientConnOf(conn); counted != nil {
		return grpcConn{conn, counted}, nil
	}
	return conn, err
}

// grpcConn is a counted connection of a gRPC client.
type grpcConn struct {
	net.Conn
	counted *clientConn
}

// Answered must be called by the gRPC server when it sends its first response.
func (c grpcConn) Answered() { c.counted.answered() }

// NetConn returns the wrapped connection, which has the TLS state.
func (c grpcConn) NetConn() net.Conn { return c.Conn }
