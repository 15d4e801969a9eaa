package tcpport

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain runs the tests. If TCPPORT_HOLD is set, it only keeps a port in use: TestOtherProcess starts this
// test binary a second time in this way. The second process inherits the listener as descriptor 3, closes its output
// to show that it runs, and exits when its input ends.
func TestMain(m *testing.M) {
	if os.Getenv("TCPPORT_HOLD") != "" {
		os.Stdout.Close()
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func listen(t *testing.T, network, address string) net.Listener {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Skipf("cannot listen on %s: %v", address, err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestThisProcess(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		taken := listen(t, "tcp", address).Addr().String()
		_, err := net.Listen("tcp", taken)
		var e *InUseError
		if err = Explain(err, taken); !errors.As(err, &e) || e.PID != os.Getpid() || !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: %v", taken, err)
		}
	}
}

func TestOtherProcess(t *testing.T) {
	l := listen(t, "tcp", "127.0.0.1:0")
	taken := l.Addr().String()
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	holder := exec.Command(os.Args[0], "holding-the-port")
	holder.Args[0] = "holder" // the error shortens a long command line
	holder.Env = append(os.Environ(), "TCPPORT_HOLD=1")
	holder.ExtraFiles = []*os.File{file}
	stdin, err := holder.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { stdin.Close(); _ = holder.Wait() }()
	_, _ = io.Copy(io.Discard, stdout) // Start may return before the system shows the command line of the process
	file.Close()
	l.Close()
	_, err = net.Listen("tcp", taken)
	var e *InUseError
	command := "holding-the-port"
	if runtime.GOOS != "linux" { // the other systems name only the program
		command = filepath.Base(os.Args[0])
	}
	err = Explain(err, taken)
	if !errors.As(err, &e) || e.PID != holder.Process.Pid || !strings.Contains(err.Error(), command) {
		t.Errorf("got %v, want process %d", err, holder.Process.Pid)
	}
}

// A port can also be in use by a connection. After the end of the connection, no process uses the port, but the system still keeps it.
func TestPortOfConnection(t *testing.T) {
	if runtime.GOOS == "darwin" {
		t.Skip("macOS has no 127.0.0.2, and permits listening on the port of a connection")
	}
	server := listen(t, "tcp", "127.0.0.1:0")
	// Connections to different servers may share a local port. A socket that is bound before it connects has its port to itself.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	other, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	taken := conn.LocalAddr().String()
	listen(t, "tcp", strings.Replace(taken, "127.0.0.1", "127.0.0.2", 1)) // on another address, which does not matter
	explain := func() *InUseError {
		t.Helper()
		l, err := net.Listen("tcp", taken)
		if err == nil {
			l.Close()
			t.Skip("this system permits to listen on the port of a connection")
		}
		var e *InUseError
		if err = Explain(err, taken); !errors.As(err, &e) {
			t.Fatal(err)
		}
		return e
	}
	if e := explain(); e.PID != os.Getpid() || !strings.HasSuffix(e.Error(), "is in use by a connection of this process itself") {
		t.Errorf("while it is connected: %v", e)
	}
	conn.Close() // the side that closes first keeps its port
	if _, err := other.Read(make([]byte, 1)); err != io.EOF {
		t.Fatal(err)
	}
	other.Close()
	var e *InUseError
	for range 100 { // until the system has received the end of the other side
		if e = explain(); e.Ended {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if e.PID != 0 || !strings.Contains(e.Error(), "is not free yet") {
		t.Errorf("after its end: %v", e)
	}
}

func TestOtherErrors(t *testing.T) {
	_, err := net.Listen("tcp", "192.0.2.1:1")
	if got := Explain(err, "192.0.2.1:1"); got != err {
		t.Errorf("%v became %v", err, got)
	}
}
