package proc

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// wrap returns a link to the gate command that runs program, and handles the intercepted system calls of its processes
// until the test ends.
func (g *gate) wrap(t testing.TB, program string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "gate") // the path of t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	wrapped := filepath.Join(dir, "wrapped")
	err = errors.Join(os.Symlink(g.program, wrapped), os.Symlink(program, filepath.Join(dir, "program")))
	if err != nil {
		t.Fatal(err)
	}
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "socket")})
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := socket.AcceptUnix()
			if err != nil {
				return // the test has ended
			}
			serving.Go(func() { g.serveProcess(conn, t.Context().Done()) })
		}
	})
	t.Cleanup(func() {
		socket.Close()
		serving.Wait()
	})
	return wrapped
}

// serveProcess handles the system calls of the gate command that has opened conn.
func (g *gate) serveProcess(conn *net.UnixConn, exited <-chan struct{}) {
	file, err := conn.File()
	conn.Close()
	if err != nil {
		g.fail(err)
		return
	}
	listener, err := receive(file)
	g.fail(err)
	if err == nil {
		g.serve(listener, exited)
	}
}
