package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/executable"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// segmentMB is more than the size of a log segment, in MiB.
const segmentMB = 70

// TestFewDescriptors first connects more clients than a member has file descriptors, and later takes its last free
// descriptor. In both cases, the test then writes more than a log segment can hold, so that the member has to open
// files.
func TestFewDescriptors(t *testing.T) {
	program := filepath.Join(t.TempDir(), "upkeep")
	script := "#!/bin/sh\nulimit -n 400\nexec " + proc.Build(t, "upkeep") + ` "$@"` + "\n"
	executable.Write(t, program, []byte(script))
	metricsURL := fmt.Sprintf("http://127.0.0.1:%d", ports.Free(t, 1)[0])
	m := proc.Start(t, program, 1, "--listen-metrics-urls", metricsURL).Members[0]
	early := m.Client()
	written := 0
	write := func() {
		t.Helper()
		value := strings.Repeat("v", 1<<20)
		for range segmentMB {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			_, err := early.Put(ctx, fmt.Sprintf("key%03d", written), value)
			cancel()
			if err != nil {
				t.Fatalf("put %d: %v\n%s", written, err, m.Output())
			}
			written++
		}
	}
	write()

	address := strings.TrimPrefix(m.ClientURL, "http://")
	idle := connect(t, address, 500)
	// The member decides about connections in the order of their arrival, and must refuse the last one.
	_ = idle[len(idle)-1].SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := idle[len(idle)-1].Read(make([]byte, 1)); os.IsTimeout(err) {
		t.Fatal("the last connection was not refused")
	}
	refused := 0
	for _, conn := range idle {
		if isClosed(t, conn) {
			refused++
		}
	}
	if refused < 234 || refused > 244 { // the limit is 250, with 16 more connections reserved for clients on this machine
		t.Errorf("%d of 500 connections were refused, want 234 and a few", refused)
	}
	write()
	_, shown := proc.Get(t, metricsURL+"/metrics")
	for _, want := range []string{"\nupkeep_client_connections_limit 250\n", fmt.Sprintf("\nupkeep_client_connections_refused_total %d\n", refused)} {
		if !strings.Contains(shown, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	if !strings.Contains(m.Output(), "LimitNOFILE=") {
		t.Errorf("the log does not say how to raise the limit:\n%s", m.Output())
	}

	// The member has reached its limit of connections. A new connection can replace one that has sent no request for 30
	// seconds.
	late := m.Client()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		once, done := context.WithTimeout(ctx, 5*time.Second)
		_, err := late.Status(once, m.ClientURL)
		done()
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("a new client got no answer: %v\n%s", err, m.Output())
		}
		time.Sleep(time.Second)
	}
	if _, err := late.Defragment(ctx, m.ClientURL); err != nil {
		t.Errorf("defragment: %v", err)
	}
	backup, err := late.Snapshot(ctx)
	if err == nil {
		_, err = io.Copy(io.Discard, backup)
	}
	if err != nil {
		t.Errorf("snapshot: %v", err)
	}

	// takeDescriptors sets the limit to the first free descriptor number. The member has closed files, which has left
	// gaps in these numbers, so fill the gaps with connections first. It deletes the old database in steps, and closes it last.
	awaitDeletions(t, m.Pid())
	fillers := connect(t, strings.TrimPrefix(metricsURL, "http://"), 16)
	awaitAccepted(t, fillers[len(fillers)-1])
	restore := takeDescriptors(t, m.Pid())
	write()
	write()
	waiting := connect(t, address, 1)[0] // the member cannot accept this connection yet, so it waits in the kernel
	restore()
	if _, err := io.WriteString(waiting, "GET /health HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	_ = waiting.SetReadDeadline(time.Now().Add(30 * time.Second))
	if answer, err := io.ReadAll(waiting); err != nil || !strings.Contains(string(answer), `{"health":"true"`) {
		t.Errorf("a connection that was opened while there were no free descriptors: %q, %v", answer, err)
	}
	write()

	m.Kill()
	m.Restart()
	found, err := m.Client().Get(t.Context(), "key", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || found.Count != int64(written) {
		t.Errorf("found %v of %d keys after a crash, %v", found, written, err)
	}
}

// connect opens n connections that send nothing. They are closed when the test ends.
func connect(t *testing.T, address string, n int) []net.Conn {
	t.Helper()
	var all []net.Conn
	for range n {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		all = append(all, conn)
	}
	return all
}

// isClosed reports whether the other side has closed a connection on which it sends nothing. It does not wait.
func isClosed(t *testing.T, conn net.Conn) (closed bool) {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			_, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_DONTWAIT)
			closed = err != unix.EAGAIN
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return closed
}

// awaitAccepted waits until an HTTP server has accepted a connection, and with it all earlier ones. The connection stays open.
func awaitAccepted(t *testing.T, conn net.Conn) {
	t.Helper()
	_, err := io.WriteString(conn, "GET /livez HTTP/1.1\r\nHost: member\r\n\r\n")
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitDeletions waits until a process has no deleted files open.
func awaitDeletions(t *testing.T, pid int) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		open, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		if err != nil {
			t.Fatal(err)
		}
		deleted := slices.IndexFunc(open, func(path string) bool {
			target, _ := os.Readlink(path) // the file may have been closed
			return strings.HasSuffix(target, " (deleted)")
		})
		if deleted < 0 {
			return
		}
		if time.Since(start) > 30*time.Second {
			target, _ := os.Readlink(open[deleted])
			t.Fatalf("the member keeps a deleted file open: %s", target)
		}
	}
}

// takeDescriptors lowers the descriptor limit of a process, so that it cannot open another file before it closes one.
// restore resets the limit.
func takeDescriptors(t *testing.T, pid int) (restore func()) {
	t.Helper()
	var before unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &before); err != nil {
		t.Fatal(err)
	}
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	var used []int
	for _, entry := range open {
		fd, err := strconv.Atoi(entry.Name())
		if err != nil {
			t.Fatal(err)
		}
		used = append(used, fd)
	}
	free := 0
	for slices.Contains(used, free) {
		free++
	}
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(free), Max: before.Max}, nil); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d files are open, and the first free descriptor is %d", len(used), free)
	return func() {
		t.Helper()
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &before, nil); err != nil {
			t.Fatal(err)
		}
	}
}
