//go:build unix

package backend

import (
	"syscall"
	"testing"
)

// copyDescriptor keeps a copy of a descriptor until the test ends, like a child process that has not started its program yet.
func copyDescriptor(t *testing.T, of interface{ Fd() uintptr }) {
	t.Helper()
	copied, err := syscall.Dup(int(of.Fd()))
	must(t, err)
	t.Cleanup(func() { syscall.Close(copied) })
}

// A member reads its database before it opens it for writing. A child process must not keep the first lock in between.
func TestChildKeepsNoLockOfFile(t *testing.T) {
	b := open(t, Config{})
	closeAndCheck(t, b)
	f, err := OpenFile(t.Context(), b.cfg.Path)
	must(t, err)
	copyDescriptor(t, f.file)
	must(t, f.Close())
	closeAndCheck(t, open(t, Config{Path: b.cfg.Path}))
}

func TestChildKeepsNoLockOfDirectory(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		lock, err := LockDir(dir)
		must(t, err)
		copyDescriptor(t, lock.(interface{ Fd() uintptr }))
		must(t, lock.Close())
	}
}
