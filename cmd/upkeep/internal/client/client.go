// Package client runs upkeepctl or etcdctl as a process, for a command in the shell of a lab or of the prompt.
package client

import (
	"cmp"
	"context"
	"io"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/internal/vocabulary"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/internal/harness/localcluster"
)

// Program is a client on the disk.
type Program struct {
	Path string
	// Dir is the working directory; "" means that of this process.
	Dir string
	// Environ is the environment, to which the variables of the shell are added.
	Environ []string
	// Patient replaces the usual timeout of five seconds with a minute.
	Patient bool
}

// Run runs the program under the name of the call, and interrupts it when ctx ends.
func (p Program) Run(ctx context.Context, call *shell.Call) error {
	cmd := exec.CommandContext(ctx, p.Path, call.Args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = p.Dir, cmp.Or(call.In, call.Keyboard), call.Out, call.Err
	cmd.Args[0] = call.Name // upkeepctl follows the rules of the tool that it stands in for
	// etcdctl refuses to run if a setting has both a flag and an environment variable.
	isTimeout := func(arg string) bool { return strings.HasPrefix(arg, "--command-timeout") }
	if p.Patient && !slices.ContainsFunc(call.Args, isTimeout) {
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
	// when this program ends. Keep the thread until the command has ended. A job in the background has no keyboard, and
	// must not get the signal of Ctrl-C.
	cmd.SysProcAttr = child.Attributes(call.Keyboard == nil)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// DeservesPatience reports whether a typed command may take long for a good reason: it works on a whole database, and
// cannot be waiting for a member that is down.
func DeservesPatience(ctx context.Context, cluster *localcluster.Cluster, args []string) bool {
	if !slowCommand.MatchString(strings.Join(vocabulary.Operands(args), " ")) {
		return false
	}
	members, _ := cluster.Members(ctx) // fails only if ctx has ended
	for _, m := range members {
		if m.State != "serving" || m.Cut {
			return false
		}
	}
	return true
}

var (
	slowCommand = regexp.MustCompile(`^(defrag|compact|inspect|endpoint hashkv)`)
	retryLine   = regexp.MustCompile(`(?m)^\{"level":"warn".*"msg":"retrying of unary invoker failed".*\n`)
)

// HideRetries drops the line that etcd's client logs for each failed attempt. The program prints the last error anyway.
func HideRetries(call *shell.Call) {
	filtered := withoutRetries{call.Err}
	if call.Out == call.Err { // a single pipe keeps the order of the lines
		call.Out = filtered
	}
	call.Err = filtered
}

type withoutRetries struct{ to io.Writer }

func (w withoutRetries) Write(text []byte) (int, error) {
	_, err := w.to.Write(retryLine.ReplaceAll(text, nil))
	return len(text), err
}
