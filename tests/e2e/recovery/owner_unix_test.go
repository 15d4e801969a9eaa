//go:build unix

package recovery

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// Root runs a member in the directory of a service, and kills it. All files must belong to the service.
func TestRootRunsForTheOwner(t *testing.T) {
	const service = 65534
	if os.Geteuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	t.Parallel()
	dir := t.TempDir()
	succeed(t, os.Chown(dir, service, service))
	m := proc.Single(t, proc.Build(t, "upkeep"), dir, "http://"+ports.Address(t))
	m.Kill()
	m.Append("--force-new-cluster")
	m.Restart()
	put(t, m.Client(), "k", "v")
	_, err := m.Client().Defragment(t.Context(), m.ClientURL)
	succeed(t, err)
	m.Kill()
	succeed(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != service && !strings.Contains(info.Name(), "tmp") {
			t.Errorf("%s belongs to root", path)
		}
		return err
	}))
}

// succeed fails the test if there is an error.
func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
