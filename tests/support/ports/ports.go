// Package ports reserves TCP ports for tests whose servers must be told on which port to listen:
//
//	address := ports.Address(t) // for example "127.0.0.1:23456", reserved until the test ends
//
// The kernel does not use these ports for outgoing connections, and no other test gets them, neither in this process
// nor in another one.
//
// It is not enough that nothing listens on a port: the server of another test may not have started yet, or may be
// restarting. Therefore each reserved port has a locked file. The operating system releases the lock when the test
// process ends, even if it crashes.
package ports

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// The range lies below the ports that Linux uses for outgoing connections by default, and below those that `upkeep
// learn` uses.
const first, end = 10_000, 27_000

// reserved returns the directory that contains a locked file for each reserved port.
func reserved(t testing.TB) string {
	t.Helper()
	// All processes must use the same directory. os.TempDir would not do, because a test may change TMPDIR.
	dir := filepath.Join("/tmp", fmt.Sprintf("upkeep-test-ports-%d", os.Getuid()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Free reserves n ports of the loopback interface until the test ends.
func Free(t testing.TB, n int) []int {
	t.Helper()
	dir := reserved(t)
	var out []int
	var err error
	for range 100 * n {
		if len(out) == n {
			return out
		}
		port := first + rand.IntN(end-first)
		if taken := reserve(t, dir, port); taken != nil {
			err = taken
			continue
		}
		out = append(out, port)
	}
	t.Fatalf("ports: only %d of %d ports could be reserved: %v", len(out), n, err)
	return nil
}

// Address reserves a port and returns it as "127.0.0.1:port".
func Address(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", Free(t, 1)[0])
}

// FreeWith reserves a port and the ports at the given offsets from it. It is for programs that derive further ports
// from a given one.
func FreeWith(t testing.TB, offsets ...int) int {
	t.Helper()
	for range 100 {
		port, free := Free(t, 1)[0], true
		for _, offset := range offsets {
			free = free && port+offset < end && reserve(t, reserved(t), port+offset) == nil
		}
		if free {
			return port
		}
	}
	t.Fatalf("ports: found no port that is free together with those at the offsets %v", offsets)
	return 0
}

func reserve(t testing.TB, dir string, port int) error {
	f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(port)), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := vfs.LockFile(f, true); err != nil {
		f.Close()
		return err
	}
	l, err := tcpport.ListenAlone("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		f.Close()
		return err
	}
	l.Close()
	t.Cleanup(func() { f.Close() })
	return nil
}
