package local

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/server/portuse"
)

// consoleServer serves the console to browsers on this machine. It belongs to this process and not to a member, so it
// keeps working when members exit.
type consoleServer struct {
	listener net.Listener
	config   control.Config
	server   *http.Server
	serving  sync.WaitGroup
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
	return &consoleServer{listener: l, config: control.Config{Token: control.NewToken(), Program: ctl, TLS: client}}, nil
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
	s.server = &http.Server{
		ReadHeaderTimeout: 10 * time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s.requests.TryRLock() {
				defer s.requests.RUnlock()
				handler.ServeHTTP(w, r)
			}
		}),
	}
	s.serving.Go(func() { _ = s.server.Serve(s.listener) }) // returns when stop closes the server
}

// stop ends all requests, and waits for them. For a cluster of processes, call it only after cluster.ended is closed.
// Before that, a request may be blocked until the goroutine of cluster.run handles it.
func (s *consoleServer) stop() {
	_ = s.server.Close()
	s.serving.Wait()
	s.requests.Lock()
}

// remote passes the console's commands to the goroutine of cluster.run.
type remote struct{ *cluster }

// Members implements control.Cluster.
func (r remote) Members(ctx context.Context) (members []control.Member, err error) {
	err = r.do(ctx, func() {
		for _, m := range r.members {
			members = append(members, control.Member{
				Number: m.number, Name: m.name, State: m.state.String(), Cut: m.cut, ClientURL: m.clientURL(), PeerURL: m.peerURL(),
				DataDir: m.dataDir, PID: int(m.pid.Load()),
			})
		}
	})
	return members, err
}

// Command implements control.Cluster. It also prints the output in the terminal.
func (r remote) Command(ctx context.Context, line string) (said string, err error) {
	commands, err := parse(line, processes(r))
	if err != nil {
		return "", err
	}
	switch commands[0].Verb {
	case "status":
		return processes(r).describe(ctx)
	case "add":
		said, err = r.addMember(ctx, commands[0])
	default:
		said, err = r.controlFromOutside(ctx, commands)
	}
	if said != "" {
		r.say("%s", said)
	}
	return said, err
}
