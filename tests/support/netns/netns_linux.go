package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Namespace is a network namespace. It exists as long as a process or an open file uses it.
type Namespace struct{ own *os.File }

// Bridge returns a namespace with a bridge that has the given address, such as 10.0.0.254/24. It is released when the test ends. Bridge skips
// the test if this machine does not permit it.
func Bridge(t testing.TB, address string) *Namespace {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("ip is not installed: on Debian, install iproute2")
	}
	n, err := create()
	if err == nil {
		t.Cleanup(n.Close)
		err = n.IP("link set lo up", "link add bridge type bridge", "link set bridge up", "address add "+address+" dev bridge")
	}
	if err != nil {
		t.Skipf("this user may not create networks; run the test as root: %v", err)
	}
	return n
}

// Attach returns a new namespace whose interface eth0 is connected to the bridge of n. It has no address yet. link is the name of the other
// end, and must be unique.
func (n *Namespace) Attach(link string) (*Namespace, error) {
	host, err := create()
	if err != nil {
		return nil, err
	}
	path := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), host.own.Fd())
	if err = n.IP("link add "+link+" type veth peer name eth0 netns "+path, "link set "+link+" master bridge up"); err == nil {
		err = host.IP("link set lo up", "link set eth0 up")
	}
	if err != nil {
		host.Close()
		return nil, err
	}
	return host, nil
}

const ownNamespace = "/proc/thread-self/ns/net"

func create() (n *Namespace, err error) {
	unshare := func() error { return unix.Unshare(unix.CLONE_NEWNET) }
	n = &Namespace{}
	failed := visit(unshare, func() { n.own, err = os.Open(ownNamespace) })
	return n, errors.Join(failed, err)
}

// Close releases the namespace. Calls that are inside may continue.
func (n *Namespace) Close() { n.own.Close() }

// Inside calls f on a thread that is inside the namespace. Sockets and processes that f creates belong to the namespace, which must not
// be closed.
func (n *Namespace) Inside(f func()) {
	if err := visit(n.enter, f); err != nil {
		panic(err)
	}
}

// enter moves the current thread, which must be locked, into the namespace.
func (n *Namespace) enter() error {
	file, err := n.own.SyscallConn()
	if err != nil {
		return err
	}
	closed := file.Control(func(fd uintptr) { err = unix.Setns(int(fd), unix.CLONE_NEWNET) })
	return errors.Join(closed, err)
}

// visit calls f on a thread that leave has moved into another namespace, and then moves the thread back.
func visit(leave func() error, f func()) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open(ownNamespace)
	if err != nil {
		return err
	}
	home := &Namespace{own}
	defer home.Close()
	if err := leave(); err != nil {
		return err
	}
	defer func() {
		if err := home.enter(); err != nil {
			panic(err) // otherwise, other goroutines would continue in the wrong namespace
		}
	}()
	f()
	return nil
}

// Dial opens a TCP connection from inside the namespace. The address must not be a name, which would be looked up outside. Dial may
// outlive the namespace, because HTTP and gRPC clients dial in the background.
func (n *Namespace) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	if failed := visit(n.enter, func() { conn, err = new(net.Dialer).DialContext(ctx, "tcp", address) }); failed != nil {
		return nil, failed
	}
	return conn, err
}

// IP executes commands of the program ip inside the namespace.
func (n *Namespace) IP(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	var out []byte
	var err error
	n.Inside(func() { out, err = cmd.CombinedOutput() })
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(commands, "; "), err, out)
	}
	return nil
}
