package tlsconfig

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// HandshakeTimeout is the maximum duration of a handshake. The value is etcd's.
const HandshakeTimeout = 10 * time.Second

// Rejected is called for each connection whose handshake failed, except for probes. It may be called concurrently.
type Rejected func(remote net.Addr, serverName string, err error)

// NewListener returns a listener that performs the TLS handshakes of the connections accepted by the listener inner. Its Accept returns
// them as *tls.Conn. Handshakes run concurrently, so a slow one does not delay others. Close ends all running handshakes and closes inner.
func NewListener(inner net.Listener, config *tls.Config, rejected Rejected) net.Listener {
	l := &listener{inner: inner, config: config, rejected: rejected, conns: make(chan net.Conn), errs: make(chan error)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.tasks.Go(l.accept)
	return l
}

type listener struct {
	inner    net.Listener
	config   *tls.Config
	rejected Rejected

	conns chan net.Conn
	errs  chan error

	ctx    context.Context // ends when the listener is closed
	cancel context.CancelFunc
	tasks  sync.WaitGroup // accept and the handshakes
}

// accept accepts connections until the listener is closed. It passes errors to the caller of Accept, who knows which ones are temporary.
func (l *listener) accept() {
	for {
		conn, err := l.inner.Accept()
		if err == nil {
			l.tasks.Go(func() { l.handshake(conn) })
			continue
		}
		select {
		case l.errs <- err:
		case <-l.ctx.Done():
			return
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

func (l *listener) handshake(raw net.Conn) {
	ctx, cancel := context.WithTimeout(l.ctx, HandshakeTimeout)
	defer cancel()
	conn := tls.Server(raw, l.config)
	if err := conn.HandshakeContext(ctx); err != nil {
		explainTLS(err)
		raw.Close()
		if l.ctx.Err() == nil && !isProbe(conn, err) {
			l.rejected(raw.RemoteAddr(), conn.ConnectionState().ServerName, err)
		}
		return
	}
	select {
	case l.conns <- conn:
	case <-l.ctx.Done():
		raw.Close()
	}
}

// isProbe reports whether the client has disconnected without sending anything. Load balancers and the kubelet connect in this way every few
// seconds, to check that the port is open.
func isProbe(conn *tls.Conn, err error) bool {
	if conn.ConnectionState().Version != 0 { // the client has begun a handshake
		return false
	}
	read := new(net.OpError) // such as a reset connection
	return err == io.EOF || errors.As(err, &read) && read.Op == "read" && !read.Timeout()
}

// explainTLS responds with an error message to a client that uses HTTP without TLS.
func explainTLS(err error) {
	var begin tls.RecordHeaderError
	if !errors.As(err, &begin) || begin.Conn == nil {
		return
	}
	switch string(begin.RecordHeader[:]) {
	case "GET /", "HEAD ", "POST ", "PUT /", "OPTIO", "DELET", "PATCH":
		_ = begin.Conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(begin.Conn, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\n"+
			"This port requires TLS: use https.\n") // an error means that the client has disconnected
	}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case err := <-l.errs:
		return nil, err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	err := l.inner.Close()
	l.cancel()
	l.tasks.Wait()
	return err
}

func (l *listener) Addr() net.Addr { return l.inner.Addr() }
