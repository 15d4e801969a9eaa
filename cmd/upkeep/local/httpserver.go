package local

import (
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
	s.serving.Go(func() { _ = s.server.Serve(s.listener) }) // returns when stop closes the server
}

// stop closes the listener and all connections.
func (s *httpServer) stop() {
	if s.server == nil {
		s.listener.Close()
		return
	}
	_ = s.server.Close()
	s.serving.Wait()
}
