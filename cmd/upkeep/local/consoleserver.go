package local

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// consolePatience is shorter than the time after which the page regards a member as silent.
const consolePatience = time.Second

// consoleServer serves the console to browsers on this machine. It belongs to this process and not to a member, so it
// keeps working when members exit. Its methods do nothing if it is nil.
type consoleServer struct {
	httpServer
	config control.Config
	// Each request holds the read lock. The method stop takes the write lock, which waits for all requests and refuses
	// new ones.
	requests sync.RWMutex
}

func openConsoleServer(port int, client *tls.Config) (*consoleServer, error) {
	address := "127.0.0.1:" + strconv.Itoa(port)
	l, err := tcpport.ListenAlone("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--console-port: %w", tcpport.Explain(err, address))
	}
	ctl := cmdline.ShellWord(filepath.ToSlash(findCtl()))
	config := control.Config{Token: control.NewToken(), Program: ctl, TLS: client, Patience: consolePatience}
	return &consoleServer{httpServer: httpServer{listener: l}, config: config}, nil
}

// reopenConsoleServer opens a console with the port and the token of an address, or else with new ones.
func reopenConsoleServer(address string) (*consoleServer, error) {
	var port int
	var token string
	if _, err := fmt.Sscanf(address, "http://127.0.0.1:%d/#token=%s", &port, &token); err == nil {
		if s, err := openConsoleServer(port, nil); err == nil {
			s.config.Token = token
			return s, nil
		}
	}
	return openConsoleServer(0, nil)
}

// openConsole opens the port of the console, unless it is turned off. If possible, its URL is that of the last run.
func (w *workspace) openConsole() (s *consoleServer, err error) {
	if w.noConsole {
		return nil, nil
	}
	var client *tls.Config
	if files := w.config.Certificates(); w.config.TLS {
		if client, err = files.Client(); err == nil {
			client, err = files.Console(client)
		}
		if err != nil {
			return nil, err
		}
	}
	if w.Virtual {
		return openConsoleServer(w.consolePort, client)
	}
	l := w.dir.saved
	if s, err = openConsoleServer(cmp.Or(w.consolePort, l.ConsolePort), client); err != nil {
		l.ConsoleToken = "" // an open page may have sent it to the program that has the port
		if s, err = openConsoleServer(w.consolePort, client); err != nil {
			return nil, err
		}
	}
	s.config.Token = cmp.Or(l.ConsoleToken, s.config.Token)
	l.ConsolePort, l.ConsoleToken = s.listener.Addr().(*net.TCPAddr).Port, s.config.Token
	return s, w.dir.save(l)
}

// address returns the URL of the console, or "" without a console.
func (s *consoleServer) address() string {
	if s == nil {
		return ""
	}
	return control.Address(s.listener, s.config.Token)
}

func (s *consoleServer) start(c control.Cluster) {
	if s == nil {
		return
	}
	s.config.Cluster = c
	handler := s.config.Handler()
	s.serve(func(w http.ResponseWriter, r *http.Request) {
		if s.requests.TryRLock() {
			defer s.requests.RUnlock()
			handler.ServeHTTP(w, r)
		}
	})
}

// stop ends all requests, and waits for them.
func (s *consoleServer) stop() {
	if s != nil {
		s.httpServer.stop()
		s.requests.Lock()
	}
}
