package console

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// address matches the address of the console, and that of the scenes, which has no token.
const address = `(http://127\.0\.0\.1:\d+)(/#token=\w+|/\n)`

// startLocal runs `upkeep local` with flags for the members, and waits until it prints the address of the console. It returns the origin and the
// path with the token.
func startLocal(t *testing.T, flags ...string) (origin, path string) {
	t.Helper()
	port := ports.FreeWith(t, 1, 2, 10, 11, 12, 20, 21, 22, 30, 31, 32) // for three members and one that is added later
	local := []string{"local", "--base-port", strconv.Itoa(port), "--data-dir", filepath.Join(t.TempDir(), "data"), "--"}
	return start(t, slices.Concat(local, flags, proc.Steady())...)
}

// start runs upkeep with the given arguments until the test ends. It waits until upkeep prints the address of the
// console, and returns the origin and the path with the token.
func start(t *testing.T, args ...string) (origin, path string) {
	t.Helper()
	proc.Build(t, "upkeepctl")
	cmd := exec.Command(proc.Build(t, "upkeep"), args...)
	cmd.Dir = proc.Root(t) // so that commands in the screenshots begin with bin/upkeepctl
	// `upkeep learn` ends when its standard input is closed, so this pipe stays open until the test ends.
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	p := proc.Spawn(t, cmd)
	t.Cleanup(func() {
		if code := p.Stop(); t.Failed() {
			t.Logf("upkeep %s: exit code %d\n%s", args[0], code, p.Output())
		}
	})
	found := p.Await(address)
	return found[1], strings.TrimSpace(found[2])
}
