// Package tls runs members with certificates as real processes, and controls them with etcdctl and upkeepctl. The tests
// run in parallel, because they spend most of their time waiting.
package tls

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

// patience is the timeout of every wait in these tests.
const patience = 60 * time.Second

// sockets creates a directory for Unix sockets, whose paths must be short.
func sockets(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "tls")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// run runs a program and waits for its end.
func run(t *testing.T, program string, args ...string) (out string, code int) {
	t.Helper()
	p := proc.Spawn(t, exec.Command(program, args...))
	code = p.WaitExit()
	return p.Output(), code
}

// tools returns the paths of upkeepctl and etcdctl. It skips the test if etcdctl is missing.
func tools(t *testing.T) []string {
	t.Helper()
	return []string{proc.Build(t, "upkeepctl"), proc.Peer(t, "etcdctl")}
}

// ctl runs a client command and checks its exit code and output.
func ctl(t *testing.T, tool string, code int, want string, args ...string) {
	t.Helper()
	out, got := run(t, tool, args...)
	if got != code || !strings.Contains(out, want) {
		t.Errorf("%s %s: exit code %d, want %d and %q in\n%s", filepath.Base(tool), strings.Join(args, " "), got, code, want, out)
	}
}

// credentials returns the flags with which a client presents its certificates.
func credentials(ca *certs.Authority, shown ...certs.Pair) []string {
	flags := []string{"--cacert", ca.CertFile, "--dial-timeout", "10s", "--command-timeout", "20s"}
	for _, p := range shown {
		flags = append(flags, "--cert", p.CertFile, "--key", p.KeyFile)
	}
	return flags
}

func with(flags []string, more ...string) []string {
	return append(append([]string{}, flags...), more...)
}

// shown returns the common name of the certificate that a server presents.
func shown(t *testing.T, address string, config *tls.Config) (string, error) {
	t.Helper()
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: patience}, Config: config}
	conn, err := dialer.DialContext(t.Context(), "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func matches(t *testing.T, out, want string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + want).MatchString(out) {
		t.Errorf("the output does not match %q:\n%s", want, out)
	}
}
