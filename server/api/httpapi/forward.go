package httpapi

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

const (
	// forwardBytes is the size of the buffers between the HTTP server and the gRPC server, for each direction and for each response.
	forwardBytes = 64 << 10
	// forwardIdleTimeout is the time after which an in-memory connection without calls is closed.
	forwardIdleTimeout = time.Minute
)

// httpConn is a connection that Split has passed to the HTTP server. gRPC calls may still arrive on it.
type httpConn struct {
	net.Conn
	grpc *side // the gRPC listener of the same port
}

// NetConn returns the wrapped connection, which has the TLS state.
func (c httpConn) NetConn() net.Conn { return c.Conn }

// calls returns a handler that forwards gRPC calls to the gRPC listener of the same port, over an in-memory connection. So the calls have the
// flow control and the limits of all others. grpc.Server.ServeHTTP has neither: it reads a request as fast as the client sends it.
func (c httpConn) calls() http.Handler {
	transport := &http.Transport{
		Protocols: new(http.Protocols), DisableCompression: true, IdleConnTimeout: forwardIdleTimeout,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: forwardBytes}, // by default, 4 MiB of each response
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			pipe := bufconn.Listen(forwardBytes)
			defer pipe.Close() // does not close the connection
			go func() {
				if conn, err := pipe.Accept(); err == nil {
					c.grpc.hand(forwardedConn{conn, c})
				}
			}()
			return pipe.DialContext(ctx)
		},
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return &httputil.ReverseProxy{
		Transport: callTransport{transport},
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "member" },
		ErrorLog:  log.New(io.Discard, "", 0), // errors mean that the client or the server has ended the call
	}
}

// callTransport forwards calls that the server may end before the client has sent its whole request.
type callTransport struct{ http.RoundTripper }

func (t callTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	resp, err := t.RoundTripper.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	resp.Body = callBody{resp.Body, cancel}
	return resp, nil
}

// callBody is the body of a response. The proxy closes it before it sends the status of the call to the client.
type callBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close also cancels the request. Otherwise, it would wait until the client has ended the request.
func (b callBody) Close() error {
	b.cancel()
	return b.ReadCloser.Close()
}

// forwardedConn is the gRPC server's end of an in-memory connection. It has the address and the TLS state of the client.
type forwardedConn struct {
	net.Conn
	client net.Conn
}

func (c forwardedConn) RemoteAddr() net.Addr { return c.client.RemoteAddr() }

// NetConn returns the connection of the client.
func (c forwardedConn) NetConn() net.Conn { return c.client }
