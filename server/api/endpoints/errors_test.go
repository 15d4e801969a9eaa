package endpoints

import (
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// openURLs opens the ports for client URLs, and returns the error.
func openURLs(t *testing.T, texts ...string) error {
	t.Helper()
	cfg := &config.Config{}
	for _, text := range texts {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		cfg.ListenClientURLs = append(cfg.ListenClientURLs, *u)
	}
	l := &Listeners{}
	defer l.Close()
	return l.Open(cfg, nil)
}

// sharesPort reports whether the system lets 127.0.0.1 and 0.0.0.0 have the same port, as macOS does.
func sharesPort(t *testing.T, port string) bool {
	one, err := net.Listen("tcp", "127.0.0.1"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer one.Close()
	all, err := net.Listen("tcp", "0.0.0.0"+port)
	if err == nil {
		all.Close()
	}
	return err == nil
}

// An address that includes all others is not the same as one of them, so the error must not say that the URL occurs twice.
func TestOverlappingAddresses(t *testing.T) {
	port := ":" + strconv.Itoa(ports.Free(t, 1)[0])
	for _, c := range []struct{ first, second, want string }{
		{"http://0.0.0.0" + port, "https://[::]" + port, "for http://0.0.0.0" + port + ": 0.0.0.0 and [::] each include all addresses"},
		{"http://127.0.0.1" + port, "https://0.0.0.0" + port, "for http://127.0.0.1" + port + ": 0.0.0.0 and [::] each include all addresses"},
		{"http://127.0.0.1" + port, "https://127.0.0.1" + port, "it occurs twice in the configuration"},
	} {
		if strings.Contains(c.second, "0.0.0.0") && sharesPort(t, port) {
			continue
		}
		if err := openURLs(t, c.first, c.second); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s and %s: %v", c.first, c.second, err)
		}
	}
}

// The error for a Unix socket says what is wrong with its path.
func TestUnusableSockets(t *testing.T) {
	dir, err := os.MkdirTemp("", "s") // t.TempDir may be too long
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if longest := filepath.Join(dir, strings.Repeat("x", maxSocketPath-len(dir)-1)); openURLs(t, "unix://"+longest) != nil {
		t.Errorf("the longest path: %v", openURLs(t, "unix://"+longest))
	}
	file, socket := filepath.Join(dir, "file"), filepath.Join(dir, "socket")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	long := filepath.Join(dir, strings.Repeat("x", maxSocketPath-len(dir)))
	for path, want := range map[string]string{
		long:   "can have at most " + strconv.Itoa(maxSocketPath) + " bytes, and this one has " + strconv.Itoa(maxSocketPath+1),
		file:   "a file at this path that is not a socket",
		socket: "another process listens on this socket",
	} {
		if err := openURLs(t, "unix://"+path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func TestOneListenerServesOverlappingAddresses(t *testing.T) {
	for urls, want := range map[string]string{
		"http://0.0.0.0:1,http://[::]:1":                     "0.0.0.0:1",
		"http://127.0.0.1:1,http://[::]:1,http://[::1]:2":    "[::1]:2 [::]:1",
		"http://0.0.0.0:0,http://[::]:0,https://127.0.0.1:0": "0.0.0.0:0 [::]:0 127.0.0.1:0",
	} {
		parsed, err := config.ParseURLs(urls)
		if err != nil {
			t.Fatal(err)
		}
		var opened []string
		err = new(Listeners).Open(&config.Config{ListenPeerURLs: parsed}, func(_, address string) (net.Listener, error) {
			opened = append(opened, address)
			return nil, nil
		})
		if err != nil || strings.Join(opened, " ") != want {
			t.Errorf("%s: %v, %v, want %s", urls, opened, err, want)
		}
	}
}
