package links

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

// TestDialerIsLookedUpOnlyIfNeeded checks that the network does not look up the dialer of a connection while no link is cut,
// delayed or limited.
func TestDialerIsLookedUpOnlyIfNeeded(t *testing.T) {
	target, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	go func() {
		if conn, err := target.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
		}
	}()
	n := New()
	address, err := n.Join("m1", target.Addr().String(), os.Getpid)
	if err != nil {
		t.Fatal(err)
	}
	var looked atomic.Int32 // counts lookups, which ask for the process of every member
	if _, err := n.Join("m2", "", func() int { looked.Add(1); return 0 }); err != nil {
		t.Fatal(err)
	}
	dialer, err := net.Dial("tcp4", address)
	if err != nil {
		t.Fatal(err)
	}
	defer dialer.Close()
	echo := func() {
		t.Helper()
		if _, err := dialer.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(dialer, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	echo()
	if looked.Load() != 0 {
		t.Error("the dialer was looked up although no link has a fault")
	}
	n.Isolate("m2")
	echo()
	echo()
	n.Close()
	if looked.Load() != 1 {
		t.Errorf("the dialer was looked up %d times, want once for both directions of the connection", looked.Load())
	}
}

// TestOwner checks that the process at the other end of a connection is found.
func TestOwner(t *testing.T) {
	_, accepted := connected(t)
	n := New()
	defer n.Close()
	n.mu.pids["away"], n.mu.pids["m1"] = func() int { return 0 }, os.Getpid
	if got, _ := n.memberOf(&dialer{conn: accepted}); got != "m1" {
		t.Errorf("the connection belongs to %q, want m1", got)
	}
	delete(n.mu.pids, "m1")
	if got, known := n.memberOf(&dialer{conn: accepted}); got != "" || !known {
		t.Errorf("the connection of another program belongs to %q; known: %v", got, known)
	}
}

// connected returns both ends of a connection from this process to itself.
func connected(t *testing.T) (dialer, accepted net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if dialer, err = net.Dial("tcp4", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialer.Close() })
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return dialer, accepted
}
