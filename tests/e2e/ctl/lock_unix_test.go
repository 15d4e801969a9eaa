//go:build unix

package ctl

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestLostLock checks that `lock` ends the command when the lock is lost, together with the processes that the command
// has started, and that the exit code is then not 0.
func TestLostLock(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 1)
	startUpkeep(t, at)
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+at.endpoints())
	key := func() string { return strings.TrimSpace(s.run(step{args: `get l/ --prefix --keys-only`}).stdout) }
	for _, c := range []struct {
		name string
		lose func(holder *proc.Process, started int)
	}{
		{"the lease is revoked", func(*proc.Process, int) {
			s.run(step{args: `lease revoke ` + strings.TrimPrefix(key(), "l/")})
		}},
		{"the key is deleted", func(*proc.Process, int) { s.run(step{args: `del l/ --prefix`}) }},
		{"upkeepctl is suspended until the command has ended", func(holder *proc.Process, started int) {
			_ = holder.Cmd.Process.Signal(syscall.SIGSTOP)
			wait.Until(t, "the end of the lock", func() bool { return key() == "" })
			_ = syscall.Kill(started, syscall.SIGKILL) // the shell then exits with 0
			wait.Until(t, "the end of the command", func() bool { return syscall.Kill(started, 0) != nil })
			_ = holder.Cmd.Process.Signal(syscall.SIGCONT)
		}},
	} {
		holder, stderr := startTool(t, upkeepctl, at, "lock", "--ttl=10", "l", "--", "sh", "-c", "sleep 1000 & echo $!; wait")
		started, err := strconv.Atoi(strings.TrimSpace(holder.Await(".*\n")[0]))
		if err != nil {
			t.Fatal(err)
		}
		c.lose(holder, started)
		if code := holder.WaitExit(); code != 1 || !strings.Contains(stderr.String(), "the lock was lost while the command ran") {
			t.Errorf("%s: exit code %d, %s", c.name, code, stderr)
		}
		wait.Until(t, c.name+": the end of the command", func() bool { return syscall.Kill(started, 0) != nil })
	}
}

// TestLostSession checks that commands without an end notice that the lease of their session has ended: the holder of a
// lock, a leader, and those who wait for their turn.
func TestLostSession(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 1)
	startUpkeep(t, at)
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+at.endpoints())
	for _, command := range []string{"lock q", "elect q p"} {
		holder, _ := startTool(t, upkeepctl, at, strings.Fields(command)...)
		holder.Await("\n")
		waiter, _ := startTool(t, upkeepctl, at, strings.Fields(command)...)
		wait.Until(t, command+": a second key in the queue", func() bool {
			return len(strings.Fields(s.run(step{args: `get q/ --prefix --keys-only`}).stdout)) == 2
		})
		for _, id := range strings.Fields(s.run(step{args: `get q/ --prefix --keys-only`}).stdout) {
			s.run(step{args: `lease revoke ` + strings.TrimPrefix(id, "q/")})
		}
		for _, p := range []*proc.Process{holder, waiter} {
			if code := p.WaitExit(); code != 1 {
				t.Errorf("%s: exit code %d", command, code)
			}
		}
	}
}
