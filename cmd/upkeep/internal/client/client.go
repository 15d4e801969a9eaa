// Package client runs upkeepctl or etcdctl as a process, for a command in the shell of a lab or of the prompt.
package client

import (
	"cmp"
	"context"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
)

// Program is a client on the disk.
type Program struct {
	Path string
	// Dir is the working directory; "" means that of this process.
	Dir string
	// Environ is the environment, to which the variables of the shell are added.
	Environ []string
}

// Run runs the program under the name of the call, and interrupts it when ctx ends.
func (p Program) Run(ctx context.Context, call *shell.Call) error {
	cmd := exec.CommandContext(ctx, p.Path, call.Args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = p.Dir, cmp.Or(call.In, call.Keyboard), call.Out, call.Err
	cmd.Args[0] = call.Name // upkeepctl follows the rules of the tool that it stands in for
	// A compaction or defragmentation may take longer than etcdctl's default timeout. etcdctl refuses to run if a
	// setting has both a flag and an environment variable.
	if !slices.ContainsFunc(call.Args, func(arg string) bool { return strings.HasPrefix(arg, "--command-timeout") }) {
		cmd.Env = []string{"ETCDCTL_COMMAND_TIMEOUT=1m"}
	}
	cmd.Env = slices.Concat(cmd.Env, p.Environ, call.Env)
	cmd.Cancel = func() error {
		if runtime.GOOS == "windows" { // which cannot send an interrupt
			return cmd.Process.Kill()
		}
		return cmd.Process.Signal(syscall.SIGINT)
	}
	cmd.WaitDelay = 2 * time.Second
	// On Linux, these attributes make the kernel kill the command when the thread that started it ends, and thus also
	// when this program ends. Keep the thread until the command has ended.
	cmd.SysProcAttr = child.Attributes(false)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return cmd.Run()
}
