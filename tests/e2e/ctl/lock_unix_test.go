//go:build unix

package ctl

import (
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/internal/wait"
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
		name, command string
		lose          func(holder *exec.Cmd)
	}{
		{"the lease is revoked", "sleep 1000 & echo $!; wait", func(*exec.Cmd) {
			s.run(step{args: `lease revoke ` + strings.TrimPrefix(key(), "l/")})
		}},
		{"the key is deleted", "sleep 1000 & echo $!; wait", func(*exec.Cmd) { s.run(step{args: `del l/ --prefix`}) }},
		{"upkeepctl is suspended until the command has ended", "sleep 0.1 & echo $!; wait", func(holder *exec.Cmd) {
			_ = holder.Process.Signal(syscall.SIGSTOP)
			wait.ForSuccess(t, "the end of the lock", func() error {
				if key() != "" {
					return errors.New("the lock does not expire")
				}
				return nil
			})
			_ = holder.Process.Signal(syscall.SIGCONT)
		}},
	} {
		holder, seen := startTool(t, upkeepctl, at, "\n", "lock", "--ttl=1", "l", "--", "sh", "-c", c.command)
		<-seen.found
		started, err := strconv.Atoi(strings.TrimSpace(seen.stdout()))
		if err != nil {
			t.Fatal(err)
		}
		c.lose(holder)
		var exit *exec.ExitError
		if err := holder.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(seen.err.String(), "the lock was lost while the command ran") {
			t.Errorf("%s: %v, %s", c.name, err, &seen.err)
		}
		wait.ForSuccess(t, "the end of the command", func() error {
			if syscall.Kill(started, 0) == nil {
				return errors.New(c.name + ": a process of the command still runs")
			}
			return nil
		})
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
		holder, held := startTool(t, upkeepctl, at, "\n", strings.Fields(command)...)
		<-held.found
		waiter, _ := startTool(t, upkeepctl, at, "\n", strings.Fields(command)...)
		wait.ForSuccess(t, "a second key in the queue", func() error {
			if keys := strings.Fields(s.run(step{args: `get q/ --prefix --keys-only`}).stdout); len(keys) != 2 {
				return errors.New(command + ": nobody waits")
			}
			return nil
		})
		for _, id := range strings.Fields(s.run(step{args: `get q/ --prefix --keys-only`}).stdout) {
			s.run(step{args: `lease revoke ` + strings.TrimPrefix(id, "q/")})
		}
		for _, cmd := range []*exec.Cmd{holder, waiter} {
			late := time.AfterFunc(stepDeadline, func() { _ = cmd.Process.Kill() })
			var exit *exec.ExitError
			if err := cmd.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 1 {
				t.Errorf("%s: %v", command, err)
			}
			late.Stop()
		}
	}
}
