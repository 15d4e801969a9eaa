package grpcconn

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
)

// NewListener wraps the connections of l. They must carry the decrypted HTTP/2 of a gRPC server.
func NewListener(l net.Listener) net.Listener { return listener{l, nil} }

// NewLimitedListener wraps the connections of l like NewListener. In addition, a client can send a large request only
// after memory has been reserved for it.
func NewLimitedListener(l net.Listener, requests Requests) net.Listener { return listener{l, requests} }

type listener struct {
	net.Listener
	requests Requests
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newConn(c, l.requests), nil
}

// SystemConn is implemented by connections that replay bytes which were already read from the underlying connection.
//
// Deprecated: This package does not use it.
type SystemConn interface {
	SystemConn() net.Conn
}

// conn is a connection to a client. Only one goroutine reads from it.
type conn struct {
	net.Conn
	address net.Addr // a clientAddress

	lifetime context.Context // canceled when the connection closes
	end      context.CancelFunc

	incoming *incoming // nil if requests do not reserve memory
	// written is the number of bytes that were written to the connection.
	written atomic.Int64

	mu       sync.Mutex // held during a write
	frames   frames     // position in the frames written so far
	permits  []byte     // WINDOW_UPDATE frames to be written after the current frame
	answered func()     // called when the first response begins; may be nil
}

func newConn(underlying net.Conn, requests Requests) *conn {
	c := &conn{Conn: underlying}
	remote := underlying.RemoteAddr()
	c.address = clientAddress{remote, remote.String(), c}
	c.lifetime, c.end = context.WithCancel(context.Background())
	if requests != nil {
		c.incoming = newIncoming(c, requests)
	}
	if counted, ok := underlying.(interface{ Answered() }); ok {
		c.answered = counted.Answered
	}
	return c
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.incoming != nil {
		c.incoming.read(b[:n])
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := b
	if c.incoming != nil {
		rest = c.incoming.holdWindowUpdates(rest, c.frames.next(rest))
	}
	if len(rest) > 0 {
		c.frames.add(rest, c.noteSentLocked)
		if _, err := c.Conn.Write(rest); err != nil {
			return 0, err
		}
		c.written.Add(int64(len(rest)))
	}
	return len(b), c.writePermitsLocked()
}

// noteSentLocked is called with the header of each frame that the server sends.
func (c *conn) noteSentLocked(header []byte) {
	if c.answered != nil && http2.FrameType(header[3]) == http2.FrameHeaders {
		c.answered()
		c.answered = nil
	}
	if c.incoming != nil {
		c.incoming.noteSent(header)
	}
}

// clientAddress is the address of a client, with methods of its connection. gRPC gives a handler the address of the
// client, but not the connection.
type clientAddress struct {
	net.Addr
	text string // formatted only once, because the server needs it for every write
	conn *conn
}

func (a clientAddress) String() string { return a.text }

// Disconnect closes the connection, even if the client does not read.
func (a clientAddress) Disconnect() { a.conn.Close() }

// Lifetime returns a context that is canceled when the connection has closed.
func (a clientAddress) Lifetime() context.Context { return a.conn.lifetime }

// Written returns the number of bytes that were written to the connection so far. It grows only while the client receives data.
func (a clientAddress) Written() int64 { return a.conn.written.Load() }

// RemoteAddr returns an address that has the methods of clientAddress.
func (c *conn) RemoteAddr() net.Addr { return c.address }

// NetConn returns the wrapped connection, which has the TLS state.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Close closes the connection. A blocked Write returns.
func (c *conn) Close() error {
	err := c.Conn.Close()
	c.end()
	if c.incoming != nil {
		c.incoming.close()
	}
	return err
}
