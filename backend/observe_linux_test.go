package backend

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// observe returns a descriptor of the current file that does not keep the backend from shrinking it.
func observe(t *testing.T, b *Backend) *os.File {
	fd, err := unix.FcntlInt(b.current.file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	must(t, err)
	return os.NewFile(uintptr(fd), b.cfg.Path)
}

// If the backend kept another descriptor of the old file, it would count as a reader, and the file would be freed at
// once. That delays the syncs of the WAL.
func TestOldFileShrinksWithoutReaders(t *testing.T) {
	if unix.Access("/dev/shm", unix.W_OK) == nil {
		t.Setenv("GOTMPDIR", "/dev/shm") // in a container, the usual directory is on an overlay
	}
	probe, err := os.CreateTemp(t.TempDir(), "")
	must(t, err)
	_, err = unix.FcntlInt(probe.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	if must(t, probe.Close()); err != nil {
		t.Skip("this file system does not show who has a file open")
	}
	b := open(t, Config{NoSync: true})
	defer closeAndCheck(t, b)
	old := observe(t, b)
	defer old.Close()
	if before, after := readAfterDefrag(t, b, old); after >= before {
		t.Errorf("the old file still has %d bytes", after)
	}
}
