package server

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// Clients that connect while a member reads its data directory must not be refused, because they would try again only after a second or more.
// So the ports are open before the directory is read. If the member cannot start from it, they are closed again.
func TestPortsOpenBeforeDataDirectory(t *testing.T) {
	dir := t.TempDir()
	database := filepath.Join(dir, "member", "snap", "db")
	if err := os.MkdirAll(filepath.Dir(database), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(database, []byte("not a database"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Parse([]string{"--data-dir", dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var opened []net.Listener
	_, err = Start(t.Context(), cfg, Options{Logger: zap.NewNop(), Listen: func(string, string) (net.Listener, error) {
		l, err := net.Listen("tcp", ports.Address(t))
		opened = append(opened, l)
		return l, err
	}})
	if err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("started from a directory without a log: %v", err)
	}
	if len(opened) == 0 {
		t.Error("no port was open when the directory was read")
	}
	for _, l := range opened {
		if conn, err := net.Dial("tcp", l.Addr().String()); err == nil {
			conn.Close()
			t.Errorf("port %s is still open", l.Addr())
		}
	}
}

// A start must not open ports while another process uses the data directory: with --socket-reuse-port, it would receive connections for the
// member that runs. Without it, a member that restarts while the previous process exits would fail at once.
func TestNoPortsWhileDirectoryInUse(t *testing.T) {
	cfg, err := config.Parse([]string{"--data-dir", t.TempDir()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	opened := 0
	start := func() (*Server, error) {
		return Start(t.Context(), cfg, Options{Logger: zap.NewNop(), Listen: func(string, string) (net.Listener, error) {
			opened++
			return net.Listen("tcp", "127.0.0.1:0")
		}})
	}
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	before := opened
	if second, err := start(); err == nil {
		second.Close()
		t.Error("two members run from the same directory")
	} else if !strings.Contains(err.Error(), "is in use") {
		t.Error(err)
	}
	if opened > before {
		t.Error("the second start has opened ports")
	}
}
