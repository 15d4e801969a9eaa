package local

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/server/portuse"
)

// consoleServer serves the console to browsers on this machine. It belongs to this process and not to a member, so it
// keeps working when members exit.
type consoleServer struct {
	httpServer
	config control.Config
	// Each request holds the read lock. The method stop takes the write lock, which waits for all requests and refuses
	// new ones.
	requests sync.RWMutex
}

func openConsoleServer(port int, ctl string, client *tls.Config) (*consoleServer, error) {
	address := "127.0.0.1:" + strconv.Itoa(port)
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--console-port: %w", portuse.Explain(err, address))
	}
	return &consoleServer{httpServer: httpServer{listener: l}, config: control.Config{Token: control.NewToken(), Program: ctl, TLS: client}}, nil
}

// address returns the URL of the console, or "" without a console.
func (s *consoleServer) address() string {
	if s == nil {
		return ""
	}
	return control.Address(s.listener, s.config.Token)
}

func (s *consoleServer) start(c control.Cluster) {
	s.config.Cluster = c
	handler := s.config.Handler()
	s.serve(func(w http.ResponseWriter, r *http.Request) {
		if s.requests.TryRLock() {
			defer s.requests.RUnlock()
			handler.ServeHTTP(w, r)
		}
	})
}

// stop ends all requests, and waits for them. For a cluster of processes, call it only after cluster.ended is closed.
// Before that, a request may be blocked until the goroutine of cluster.run handles it.
func (s *consoleServer) stop() {
	s.httpServer.stop()
	s.requests.Lock()
}
