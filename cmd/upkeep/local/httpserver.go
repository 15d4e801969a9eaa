package local

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// httpServer serves HTTP on a listener, in the background.
type httpServer struct {
	listener net.Listener
	server   *http.Server
	serving  sync.WaitGroup
}

func (s *httpServer) url() string { return "http://" + s.listener.Addr().String() }

func (s *httpServer) serve(handler http.HandlerFunc) {
	s.server = &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: handler}
	s.server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connectionKey{}, c)
	}
	s.serving.Go(func() { _ = s.server.Serve(s.listener) }) // returns when stop closes the server
}

type connectionKey struct{}

// connectionOf returns the connection on which an httpServer has received a request.
func connectionOf(r *http.Request) net.Conn { return r.Context().Value(connectionKey{}).(net.Conn) }

// stop closes the listener and all connections.
func (s *httpServer) stop() {
	if s.server == nil {
		s.listener.Close()
		return
	}
	_ = s.server.Close()
	s.serving.Wait()
}
