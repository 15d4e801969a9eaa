package console

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/tests/ports"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// output collects what a program prints.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) find(what *regexp.Regexp) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return what.FindStringSubmatch(o.text.String())
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// address matches the address of the console, and that of the scenes, which has no token.
var address = regexp.MustCompile(`(http://127\.0\.0\.1:\d+)(/#token=\w+|/\n)`)

// startLocal runs `upkeep local` and waits until it prints the address of the console. It returns the origin and the
// path with the token.
func startLocal(t *testing.T, args ...string) (origin, path string) {
	t.Helper()
	port := ports.FreeWith(t, 1, 2, 10, 11, 12, 20, 21, 22, 30, 31, 32) // for three members and one that is added later
	return start(t, append([]string{"local", "--base-port", strconv.Itoa(port), "--data-dir", filepath.Join(t.TempDir(), "data")}, args...)...)
}

// start runs upkeep with the given arguments until the test ends. It waits until upkeep prints the address of the
// console, and returns the origin and the path with the token.
func start(t *testing.T, args ...string) (origin, path string) {
	t.Helper()
	proc.Build(t, "upkeepctl")
	cmd := exec.Command(proc.Build(t, "upkeep"), args...)
	cmd.Dir = proc.Root(t) // so that commands in the screenshots begin with bin/upkeepctl
	cmd.SysProcAttr = child.Attributes(false)
	var out output
	cmd.Stdout, cmd.Stderr = &out, &out
	// `upkeep learn` ends when its standard input is closed, so this pipe stays open until the test ends.
	keys, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		err := cmd.Wait()
		keys.Close()
		if t.Failed() {
			t.Logf("upkeep %s: %v\n%s", args[0], err, out.String())
		}
	})
	for until := time.Now().Add(3 * time.Minute); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
		if found := out.find(address); found != nil {
			return found[1], strings.TrimSpace(found[2])
		}
	}
	t.Fatalf("upkeep did not print the address of the console:\n%s", out.String())
	return "", ""
}
