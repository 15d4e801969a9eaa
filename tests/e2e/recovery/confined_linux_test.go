package recovery

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// Scripts use pgrep -x etcd to make sure that no member runs before a restore.
func TestProcessHasTheNameOfItsLink(t *testing.T) {
	t.Parallel()
	link := filepath.Join(t.TempDir(), "etcd")
	succeed(t, os.Symlink(proc.Build(t, "upkeep"), link))
	m := proc.Single(t, link, t.TempDir(), "http://"+ports.Address(t))
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", m.Pid())); string(name) != "etcd\n" {
		t.Errorf("the process is called %q, %v", name, err)
	}
}

// The address space has room for only one memory map of the usual size.
func TestDefragmentationWithLimitedAddressSpace(t *testing.T) {
	limited := func(program string) string {
		path := filepath.Join(t.TempDir(), program)
		script := fmt.Sprintf("#!/bin/sh\nulimit -v %d\nMALLOC_ARENA_MAX=1 exec %q \"$@\"\n",
			19<<20, proc.Build(t, program))
		succeed(t, os.WriteFile(path, []byte(script), 0o700))
		return path
	}
	dir := t.TempDir()
	m := proc.Single(t, limited("upkeep"), dir, "http://"+ports.Address(t))
	_, err := m.Client().Defragment(t.Context(), m.ClientURL)
	succeed(t, err)
	put(t, m.Client(), "k", "v")
	m.Stop()
	proc.Run(t, exec.Command(limited("upkeepctl"), "defrag", "--data-dir", dir))
}

// Root in a container writes to the volume of another user, in a directory that it may not list.
func TestToolsWithoutCapabilities(t *testing.T) {
	const service = 65534
	if os.Geteuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	proc.Needs(t, "setpriv")
	t.Parallel()
	m := proc.Single(t, proc.Build(t, "upkeep"), t.TempDir(), "http://"+ports.Address(t))
	for _, capabilities := range []string{"-all", "-all,+chown"} {
		dir := t.TempDir()
		volume := filepath.Join(dir, "volume")
		succeed(t, errors.Join(os.Mkdir(volume, 0o700), os.Chmod(volume, 0o777), os.Chown(volume, service, service),
			os.Chmod(dir, 0o300)))
		for _, line := range []string{
			"snapshot save saved.db --endpoints " + m.ClientURL, "snapshot restore saved.db --data-dir volume",
			"defrag --data-dir volume", "migrate --data-dir volume", "check volume",
		} {
			// Without capabilities, root may be unable to reach the program by its path.
			program, err := os.Open(proc.Build(t, "upkeepctl"))
			succeed(t, err)
			words := strings.Fields("--inh-caps=-all --bounding-set=" + capabilities + " /proc/self/fd/3 " + line)
			cmd := exec.Command("setpriv", words...)
			cmd.Dir, cmd.ExtraFiles = dir, []*os.File{program}
			proc.Run(t, cmd)
			succeed(t, program.Close())
		}
	}
}
