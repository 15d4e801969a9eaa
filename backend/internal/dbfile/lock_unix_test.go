//go:build unix

package dbfile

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
	f := fileWith(t, 10)
	copyDescriptor(t, f.file)
	must(t, f.Close())
	must(t, Edit(f.Path(), nil))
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
