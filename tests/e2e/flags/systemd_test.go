package flags

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/executable"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// datagrams listens on a Unix socket as systemd does, and returns a channel with the received datagrams.
func datagrams(t *testing.T, path string) <-chan string {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	check(t, err)
	came, done := make(chan string, 1000), make(chan struct{})
	t.Cleanup(func() { conn.Close(); <-done })
	go func() {
		defer close(done)
		defer close(came)
		buf := make([]byte, 64<<10)
		for {
			n, err := conn.Read(buf)
			if err != nil {
				return
			}
			select {
			case came <- string(buf[:n]):
			default: // the test needs no further datagrams
			}
		}
	}()
	return came
}

// awaitDatagram waits for a datagram that contains all parts.
func awaitDatagram(t *testing.T, came <-chan string, parts ...string) {
	t.Helper()
	timeout := time.After(60 * time.Second)
	var seen []string
	for {
		select {
		case text := <-came:
			all := true
			for _, part := range parts {
				all = all && strings.Contains(text, part)
			}
			if all {
				return
			}
			seen = append(seen, text)
		case <-timeout:
			t.Fatalf("no datagram contains %q: %q", parts, seen)
		}
	}
}

// socketDir returns a directory whose path is short enough for Unix sockets.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "sd")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// withMounts writes a script that runs a program with additional mounts that only this program sees. It skips the test
// if such mounts are not permitted. The script executes the program in the same process, so that the test can kill it.
func withMounts(t *testing.T, program string, mounts ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "withMounts")
	script := "#!/bin/sh\nexec unshare -m sh -c '" + strings.Join(append(mounts, `exec "$0" "$@"`), " && ") + "' " + program + ` "$@"` + "\n"
	executable.Write(t, path, []byte(script))
	if out, err := exec.CommandContext(deadline(t), path, "--version").CombinedOutput(); err != nil {
		t.Skipf("private mounts are not permitted: %s", out)
	}
	return path
}

// TestSystemd checks that systemd is notified when the member serves clients, and that its journal receives each log
// line with the priority of its level.
func TestSystemd(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	notified, logged := datagrams(t, filepath.Join(dir, "notify")), datagrams(t, filepath.Join(dir, "socket"))
	// The path of the journal's socket is fixed, so the test mounts its own directory there.
	program := withMounts(t, proc.Build(t, "upkeep"), "mount -t tmpfs none /run", "mkdir -p /run/systemd/journal", "mount --bind "+dir+" /run/systemd/journal")
	m := proc.Prepare(t, program, "m0", filepath.Join(t.TempDir(), "data"), "http://"+ports.Address(t), "--log-outputs", "systemd/journal")
	m.Setenv("NOTIFY_SOCKET", filepath.Join(dir, "notify"))
	m.Restart()
	awaitDatagram(t, notified, "READY=1")
	awaitDatagram(t, logged, "ready to serve client requests", "PRIORITY=6\n", "SYSLOG_IDENTIFIER=upkeep\n")
	m.Stop()
	if out := m.Output(); strings.Contains(out, "ready to serve") {
		t.Errorf("log lines for the journal are also printed:\n%s", out)
	}
}

// TestNoJournal checks that a start without a journal fails with an error that names the log output.
func TestNoJournal(t *testing.T) {
	t.Parallel()
	program := withMounts(t, proc.Build(t, "upkeep"), "mount -t tmpfs none /run")
	data := filepath.Join(t.TempDir(), "data")
	m := proc.Prepare(t, program, "m0", data, "http://"+ports.Address(t), "--log-outputs", "systemd/journal")
	m.Launch()
	if code := m.WaitExit(); code != 1 || !strings.Contains(m.Output(), "--log-outputs: systemd/journal: there is no journal on this machine") {
		t.Errorf("the exit code is %d:\n%s", code, m.Output())
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("the data directory was created although the start failed")
	}
}
