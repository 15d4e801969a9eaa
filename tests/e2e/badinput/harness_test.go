//go:build linux

// Package badinput gives real processes input that they cannot use: contradictory flags, ports and directories that are
// in use, damaged files, full disks, and a kill -9 at the worst moment. Each case must produce a message that names the
// problem and how to fix it. No acknowledged write may be lost, and no process may panic.
package badinput

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// patience is the timeout of every wait in these tests.
const patience = 2 * time.Minute

// ended is the result of a process that was expected to end.
type ended struct {
	code int
	out  string // stdout and stderr
}

// nobody is the ID of a user without privileges.
const nobody = 65534

// run runs a program that must end on its own. A program that keeps running is killed and fails the test.
func run(t *testing.T, program string, args ...string) ended {
	t.Helper()
	return runAs(t, 0, program, args...)
}

// runAs is like run, but as another user. The ID 0 stands for the user of the test.
func runAs(t *testing.T, uid uint32, program string, args ...string) ended {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = os.TempDir()
	cmd.SysProcAttr = child.Attributes(false)
	if uid != 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uid, Gid: uid}
	}
	p := proc.Spawn(t, cmd)
	return ended{code: p.WaitExit(), out: p.Output()}
}

// says checks the exit code and the output. Each element of want is a regular expression that must match.
func (e ended) says(t *testing.T, code int, want ...string) {
	t.Helper()
	if e.code != code {
		t.Errorf("exit code %d, want %d", e.code, code)
	}
	noPanic(t, e.out)
	mustMatch(t, e.out, want...)
	if t.Failed() {
		t.Fatalf("the output was\n%s", e.out)
	}
}

func mustMatch(t *testing.T, out string, want ...string) {
	t.Helper()
	for _, pattern := range want {
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("the output does not match %s", pattern)
		}
	}
}

func noPanic(t *testing.T, out string) {
	t.Helper()
	for _, sign := range []string{"panic:", "goroutine ", "SIGSEGV", "SIGBUS", "runtime error", "fatal error"} {
		if strings.Contains(out, sign) {
			t.Errorf("the output contains %q", sign)
		}
	}
}

func upkeep(t *testing.T) string    { t.Helper(); return proc.Build(t, "upkeep") }
func upkeepctl(t *testing.T) string { t.Helper(); return proc.Build(t, "upkeepctl") }

func peerURL(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf("http://127.0.0.1:%d", ports.Free(t, 1)[0])
}

// fails starts a member that must end on its own with exit code 1 and output that matches want. A second start must
// have the same result.
func fails(t *testing.T, m *proc.Member, want ...string) {
	t.Helper()
	for range 2 {
		output := launch(m)
		ended{m.WaitExit(), output()}.says(t, 1, want...)
	}
}

// launch starts a member. The returned function returns the output of this start, without that of earlier ones.
func launch(m *proc.Member) (output func() string) {
	earlier := m.Output()
	end := earlier[max(0, len(earlier)-2000):]
	m.Launch()
	return func() string {
		all := m.Output()
		if _, later, found := strings.Cut(all, end); found {
			return later
		}
		return all // the member keeps only the end of its output
	}
}

func put(t *testing.T, client *clientv3.Client, key, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := client.Put(ctx, key, value); err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
}

func get(t *testing.T, client *clientv3.Client, key string, opts ...clientv3.OpOption) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	resp, err := client.Get(ctx, key, opts...)
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	if len(resp.Kvs) == 0 {
		return ""
	}
	return string(resp.Kvs[0].Value)
}

// database returns the path of a member's database.
func database(m *proc.Member) string { return filepath.Join(m.DataDir, "member", "snap", "db") }

func segments(t *testing.T, m *proc.Member) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(m.DataDir, "member", "wal", "*.wal"))
	if err != nil || len(found) == 0 {
		t.Fatalf("no log in %s: %v", m.DataDir, err)
	}
	return found
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
