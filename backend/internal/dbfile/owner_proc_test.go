//go:build !darwin && !windows

package dbfile

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// A process that waits for a lock has the file open, too. It must name itself as the owner only if no other process has the file open.
func TestOwnerIsTheOtherProcess(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "db"))
	must(t, err)
	defer f.Close()
	if pid, _ := ownerOf(f.Name()); pid != os.Getpid() {
		t.Errorf("the owner is process %d, want this process, %d", pid, os.Getpid())
	}
	other := exec.CommandContext(t.Context(), "sleep", "600")
	other.Stdin = f
	must(t, other.Start())
	t.Cleanup(func() { _ = other.Wait() }) // the end of the test kills the process
	if pid, _ := ownerOf(f.Name()); pid != other.Process.Pid {
		t.Errorf("the owner is process %d, want %d; this process is %d", pid, other.Process.Pid, os.Getpid())
	}
}
