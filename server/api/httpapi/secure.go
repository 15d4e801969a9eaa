package httpapi

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

type (
	stateKey struct{}
	callsKey struct{}
)

// PrepareTLS prepares an HTTP server for connections whose TLS was terminated by their listener. It sets Request.TLS for handlers and
// enables HTTP/2. If forwardCalls is set, gRPC calls that arrive on connections from Split are passed to its gRPC listener. Otherwise, the
// HTTP server handles them like other requests.
func PrepareTLS(server *http.Server, forwardCalls bool) {
	server.Protocols = &http.Protocols{}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	// The server does not see the TLS of a connection from Split, and treats its HTTP/2 as unencrypted.
	server.Protocols.SetUnencryptedHTTP2(true)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if state, ok := tlsconfig.State(conn); ok {
			ctx = context.WithValue(ctx, stateKey{}, &state)
		}
		if conn, ok := conn.(httpConn); ok && forwardCalls {
			ctx = context.WithValue(ctx, callsKey{}, sync.OnceValue(conn.calls))
		}
		return ctx
	}
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if state, ok := r.Context().Value(stateKey{}).(*tls.ConnectionState); ok && r.TLS == nil {
			r = r.WithContext(r.Context()) // a copy: a handler must not change its request
			r.TLS = state
		}
		forward, ok := r.Context().Value(callsKey{}).(func() http.Handler)
		if ok && r.TLS != nil && r.ProtoMajor == 2 && grpcserver.IsGRPCContent(r.Header.Get("Content-Type")) {
			forward().ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
