package httpapi

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

// HTTP/2 connections, including those of gRPC, begin with "PRI * HTTP/2.0". No method of HTTP/1 begins with "PRI ".
const preface = "PRI "

// prefaceTimeout is how long Split waits for the first bytes of a connection. Clients of both protocols send them immediately.
const prefaceTimeout = 2 * time.Minute

// Split serves gRPC and HTTP on one port.
//
// Without TLS, every HTTP/2 connection is accepted from grpcListener, and all others from httpListener. If the original listener terminates
// TLS, browsers use HTTP/2 too. In this case, the first request of an HTTP/2 connection determines its listener.
//
// If one of the two listeners is closed, its Accept returns net.ErrClosed, and new connections for it are closed. Closing both also closes
// the original listener. If the original listener fails or is closed, Accept of both listeners returns the original listener's error, but
// only after every connection has been passed on or is being closed.
func Split(from net.Listener) (grpcListener, httpListener net.Listener) {
	s := &splitter{from: from, ended: make(chan struct{})}
	s.accepting, s.stop = context.WithCancel(context.Background())
	s.grpc, s.http = s.side(), s.side()
	go s.accept()
	return s.grpc, s.http
}

type splitter struct {
	from       net.Listener // the original listener
	grpc, http *side
	accepting  context.Context // canceled by stop, once the original listener accepts no more connections
	stop       context.CancelFunc
	ended      chan struct{} // closed once all goroutines in sniffers have returned
	err        error         // the error that ended the split; written before ended is closed, and read after that

	sniffers sync.WaitGroup // goroutines that run sniff, one for each connection that was not passed to a listener yet
	open     atomic.Int32   // number of open sides
}

func (s *splitter) side() *side {
	s.open.Add(1)
	return &side{splitter: s, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// accept accepts connections until the original listener is closed or fails. It starts a goroutine for each connection, which runs
// sniff. At the end, it waits for these goroutines.
func (s *splitter) accept() {
	const maxPause = time.Second
	pause := 5 * time.Millisecond
	for {
		conn, err := s.from.Accept()
		switch {
		case err == nil:
			pause = 5 * time.Millisecond
			s.sniffers.Go(func() { s.sniff(conn) })
			continue
		case isPassing(err):
			time.Sleep(pause) // connections stay in the listener's queue
			pause = min(2*pause, maxPause)
			continue
		}
		s.stop()
		s.sniffers.Wait()
		s.err = err
		close(s.ended)
		return
	}
}

// sniff determines the protocol of a connection, and passes it to the listener for this protocol.
func (s *splitter) sniff(conn net.Conn) {
	keepOpen := context.AfterFunc(s.accepting, func() { conn.Close() }) // interrupts decide
	begun, isGRPC, err := decide(conn)
	if !keepOpen() || err != nil {
		conn.Close()
		return
	}
	if isGRPC {
		s.grpc.hand(begun)
	} else {
		s.http.hand(httpConn{begun, s.grpc})
	}
}

// decide reads from a connection until its protocol is known. The returned connection starts with the bytes that were read.
func decide(conn net.Conn) (begun net.Conn, isGRPC bool, err error) {
	begin, err := readPreface(conn)
	if err != nil {
		return nil, false, err
	}
	isHTTP2 := string(begin) == preface
	if _, secure := tlsconfig.State(conn); isHTTP2 && secure {
		return firstRequest(conn, begin)
	}
	return &begunConn{Conn: conn, begin: begin}, isHTTP2, nil
}

// readPreface reads until it has either the preface of HTTP/2 or bytes that differ from it.
func readPreface(conn net.Conn) ([]byte, error) {
	if err := conn.SetReadDeadline(time.Now().Add(prefaceTimeout)); err != nil {
		return nil, err
	}
	begin := make([]byte, 0, len(preface))
	for len(begin) < len(preface) && string(begin) == preface[:len(begin)] {
		n, err := conn.Read(begin[len(begin):cap(begin)])
		begin = begin[:len(begin)+n]
		if n == 0 && err != nil {
			if len(begin) > 0 && errors.Is(err, io.EOF) {
				// The client has sent only the beginning of the preface. Return it, so that the HTTP server responds with an error.
				break
			}
			return nil, err
		}
	}
	return begin, conn.SetReadDeadline(time.Time{})
}

// side is one of the two listeners.
type side struct {
	splitter *splitter
	conns    chan net.Conn
	once     sync.Once
	closed   chan struct{}
}

// hand passes a connection to Accept. If this side or the original listener is closed, it closes the connection instead.
func (l *side) hand(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		conn.Close()
	case <-l.splitter.accepting.Done():
		conn.Close()
	}
}

func (l *side) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-l.splitter.ended:
		return nil, l.splitter.err
	}
}

// Close closes this side. Closing the second side also closes the original listener.
func (l *side) Close() error {
	var err error
	l.once.Do(func() {
		close(l.closed)
		if l.splitter.open.Add(-1) == 0 {
			err = l.splitter.from.Close()
			<-l.splitter.ended
		}
	})
	return err
}

func (l *side) Addr() net.Addr { return l.splitter.from.Addr() }

// begunConn is a connection whose first bytes have already been read. Read returns them again.
type begunConn struct {
	net.Conn
	begin []byte
}

// NetConn returns the wrapped connection, which has the TLS state.
func (c *begunConn) NetConn() net.Conn { return c.Conn }

func (c *begunConn) Read(p []byte) (int, error) {
	if len(c.begin) > 0 {
		n := copy(p, c.begin)
		c.begin = c.begin[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}
