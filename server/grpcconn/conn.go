package grpcconn

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
)

// NewListener wraps the connections of l. They must carry the decrypted HTTP/2 of a gRPC server.
func NewListener(l net.Listener) net.Listener { return listener{l, nil} }

// NewLimitedListener wraps the connections of l like NewListener. In addition, a client can send a large request only
// after memory has been reserved for it.
func NewLimitedListener(l net.Listener, requests Requests) net.Listener { return listener{l, requests} }

// Requests manages the memory for the large requests of all connections.
type Requests interface {
	// Reserve blocks until there is memory for a request, or ctx is done. client identifies the connection. release returns the memory.
	Reserve(ctx context.Context, client any, bytes int64) (release func(), err error)
}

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
// This package does not use it.
type SystemConn interface {
	SystemConn() net.Conn
}

// largeBytes is the size from which a request has to reserve memory. A client may send less than that without permission,
// because the initial window of a stream has this size (RFC 9113, section 6.9.2).
const largeBytes = 64 << 10

// conn is a connection to a client. One goroutine reads from it, and one writes.
type conn struct {
	net.Conn
	requests Requests                // may be nil
	counted  interface{ Answered() } // notified of responses; may be nil
	lifetime context.Context         // canceled when the connection closes
	end      context.CancelFunc
	writing  sync.Mutex
	written  atomic.Int64
	streams  sync.Map // the open streams by ID

	received, sent frames
	out            []byte // whole frames, which wait for the end of a header block
}

// stream is an open stream. It has at most one large request at a time.
type stream struct {
	lifetime     context.Context
	end, release context.CancelFunc // release frees the memory of the last large request
}

func newConn(underlying net.Conn, requests Requests) *conn {
	c := &conn{Conn: underlying, requests: requests, received: frames{skip: len(http2.ClientPreface)}}
	c.lifetime, c.end = context.WithCancel(context.Background())
	c.counted, _ = underlying.(interface{ Answered() })
	return c
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.requests != nil {
		c.received.add(b[:n], c.noteReceived)
	}
	return n, err
}

// noteReceived registers a stream before gRPC sees it. END_STREAM from the client does not end it, because the client still waits for
// the response.
func (c *conn) noteReceived(h http2.FrameHeader, _ []byte) {
	if _, open := c.streams.Load(h.StreamID); h.Type == http2.FrameHeaders && !open {
		lifetime, end := context.WithCancel(c.lifetime)
		c.streams.Store(h.StreamID, &stream{lifetime, end, func() {}})
	}
	if h.Type == http2.FrameRSTStream {
		c.endStream(h.StreamID)
	}
}

func (c *conn) endStream(id uint32) {
	if s, open := c.streams.LoadAndDelete(id); open {
		s.(*stream).end()
	}
}

// Write writes only whole frames and whole header blocks, so that a delayed frame can be written between any two writes.
func (c *conn) Write(b []byte) (int, error) {
	if c.requests == nil && c.counted == nil {
		return len(b), c.write(b)
	}
	whole := 0
	c.sent.add(b, func(h http2.FrameHeader, frame []byte) {
		if h.Type == http2.FrameWindowUpdate && c.delay(h.StreamID, frame) {
			return
		}
		if c.counted != nil && h.Type == http2.FrameHeaders {
			c.counted.Answered()
		}
		if h.Type == http2.FrameRSTStream || h.Type == http2.FrameHeaders && h.Flags.Has(http2.FlagHeadersEndStream) {
			c.endStream(h.StreamID)
		}
		c.out = append(c.out, frame...)
		if h.Type != http2.FrameHeaders && h.Type != http2.FrameContinuation || h.Flags.Has(http2.FlagHeadersEndHeaders) {
			whole = len(c.out)
		}
	})
	err := c.write(c.out[:whole])
	c.out = slices.Delete(c.out, 0, whole)
	return len(b), err
}

func (c *conn) write(frames []byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	n, err := c.Conn.Write(frames)
	c.written.Add(int64(n))
	return err
}

// delay reports whether a WINDOW_UPDATE frame permits a large request, and if so writes it as soon as there is memory. gRPC may send such
// a frame after the client has canceled the call. It must not reserve memory then, because no later frame would release it.
func (c *conn) delay(id uint32, update []byte) bool {
	size := int64(binary.BigEndian.Uint32(update[headerBytes:]))
	found, open := c.streams.Load(id)
	if size < largeBytes || !open {
		return false
	}
	s := found.(*stream)
	s.release()
	ctx, cancel := context.WithCancel(s.lifetime)
	s.release, update = cancel, slices.Clone(update)
	go func() {
		if release, err := c.requests.Reserve(ctx, c, size); err == nil {
			context.AfterFunc(ctx, release) // runs on a goroutine of its own, possibly after Close has returned
			_ = c.write(update)             // the next Write also returns the error
		}
	}()
	return true
}

// headerBytes is the size of the header of an HTTP/2 frame.
const headerBytes = 9

// frames finds the frames in a stream of bytes, which may arrive in pieces of any size.
type frames struct {
	skip   int // number of bytes before the first frame
	buffer bytes.Buffer
}

// add calls fn for each frame that b completes.
func (f *frames) add(b []byte, fn func(h http2.FrameHeader, frame []byte)) {
	f.buffer.Write(b)
	f.skip -= len(f.buffer.Next(f.skip))
	for {
		h, err := http2.ReadFrameHeader(bytes.NewReader(f.buffer.Bytes()))
		if err != nil || f.buffer.Len() < headerBytes+int(h.Length) {
			return
		}
		fn(h, f.buffer.Next(headerBytes+int(h.Length)))
	}
}

// clientAddress is the address of a client, with methods of its connection. gRPC gives a handler the address of the
// client, but not the connection.
type clientAddress struct {
	net.Addr
	conn *conn
}

// Disconnect closes the connection, even if the client does not read.
func (a clientAddress) Disconnect() { a.conn.Close() }

// Lifetime returns a context that is canceled when the connection has closed.
func (a clientAddress) Lifetime() context.Context { return a.conn.lifetime }

// Written returns the number of bytes that were written to the connection so far. It grows only while the client receives data.
func (a clientAddress) Written() int64 { return a.conn.written.Load() }

// RemoteAddr returns an address that has the methods of clientAddress.
func (c *conn) RemoteAddr() net.Addr { return clientAddress{c.Conn.RemoteAddr(), c} }

// NetConn returns the wrapped connection, which has the TLS state.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Close closes the connection. A blocked Write returns.
func (c *conn) Close() error {
	c.end()
	return c.Conn.Close()
}
