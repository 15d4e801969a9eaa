// Package client runs upkeepctl or etcdctl as a process, for the prompt of a local cluster, a lab or a mission.
//
// They share the guards against typing mistakes: [RunTyped] has those for a whole line, and [Program.Run] those for the
// arguments of one command. The real shell of a mission uses [Exec].
package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/internal/tty"
)

// ErrMissing means that there is no client to run.
var ErrMissing = errors.New("upkeepctl was found neither next to upkeep nor in PATH; `make build` builds both programs")

// Beside returns the path of a program in the directory of this one, or "" if it is not there.
func Beside(name string) string {
	self, err := os.Executable()
	if err != nil {
		return ""
	}
	path, _ := exec.LookPath(filepath.Join(filepath.Dir(self), name)) // adds .exe on Windows
	return path
}

// Cluster is a local cluster, which may run in another process.
type Cluster interface {
	List() []localcluster.Member
	Members(context.Context) ([]control.Member, error)
	DialServing(context.Context) (*grpc.ClientConn, error)
}

// Program is a client on the disk.
type Program struct {
	Path string
	// Dir is the working directory; "" means that of this process.
	Dir string
	// Environ is the environment, to which the variables of the shell are added.
	Environ []string
	// Cluster is the cluster that the program talks to.
	Cluster Cluster
	// Patient replaces the usual timeout of five seconds with a minute, for all commands.
	Patient bool
	// Verbatim turns the guards off, for a command that is part of a lab.
	Verbatim bool
}

// Run runs the program under the name of the call, and interrupts it when ctx ends.
func (p Program) Run(ctx context.Context, call *shell.Call) error {
	if p.Verbatim {
		out, messages := call.Out, withoutRetries{call.Err}
		if out == call.Err { // a single pipe keeps the order of the lines
			out = messages
		}
		return p.execute(ctx, call, out, messages)
	}
	if err := vocabulary.CheckArguments(call.Args); err != nil {
		return err
	}
	messages := &wholeLines{to: withoutRetries{withoutJSON{call.Err}}}
	defer messages.finish()
	p.Patient = p.Patient || p.deservesPatience(ctx, call.Args)
	err := p.execute(ctx, call, call.Out, messages)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return ErrMissing
	}
	if err == nil && p.restoresElsewhere(call.Args) {
		fmt.Fprintln(messages, "The running cluster is unchanged: this command only creates a data directory.\n"+
			"To return the cluster to a snapshot file, type restore FILE.")
	}
	return err
}

// Exec replaces this process with a client, for a real shell, whose terminal and signals must reach it directly. It
// returns only an error.
func Exec(path, name string, args []string) error {
	if err := vocabulary.CheckArguments(args); err != nil {
		return err
	}
	args = append([]string{name}, args...)
	err := syscall.Exec(path, args, withoutAPI(os.Environ())) //nolint:gosec // the user has typed it
	return fmt.Errorf("running %s: %w", path, err)
}

// withoutAPI removes a setting that many profiles and guides have. The clients would warn that they do not know it.
func withoutAPI(environ []string) []string {
	return slices.DeleteFunc(environ, func(pair string) bool { return pair == "ETCDCTL_API=3" })
}

func (p Program) execute(ctx context.Context, call *shell.Call, out, messages io.Writer) error {
	cmd := exec.CommandContext(ctx, p.Path, call.Args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = p.Dir, cmp.Or(call.In, call.Keyboard), out, messages
	cmd.Args[0] = call.Name // upkeepctl follows the rules of the tool that it stands in for
	// etcdctl refuses to run if a setting has both a flag and an environment variable.
	isTimeout := func(arg string) bool { return strings.HasPrefix(arg, "--command-timeout") }
	if p.Patient && !slices.ContainsFunc(call.Args, isTimeout) {
		cmd.Env = []string{"ETCDCTL_COMMAND_TIMEOUT=1m"}
	}
	cmd.Env = withoutAPI(slices.Concat(cmd.Env, p.Environ, call.Env))
	cmd.Env = append(cmd.Env, fmt.Sprint(tty.ColumnsVariable, "=", call.Columns()))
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

// deservesPatience reports whether a typed command may take long for a good reason: it works on a whole database, and
// cannot be waiting for a member that is down.
func (p Program) deservesPatience(ctx context.Context, args []string) bool {
	if !slowCommand.MatchString(strings.Join(vocabulary.Operands(args), " ")) {
		return false
	}
	members, _ := p.Cluster.Members(ctx) // fails only if ctx has ended
	for _, m := range members {
		if m.State != "serving" || m.Cut {
			return false
		}
	}
	return true
}

var (
	slowCommand    = regexp.MustCompile(`^(defrag|compact|inspect|endpoint hashkv)`)
	restoreCommand = regexp.MustCompile(`^((sn\w*|backup) )?res`)
	notOffline     = regexp.MustCompile(`^(--online|--dry-run|--help|-h)(=true)?$`)
)

// restoresElsewhere reports whether the arguments restore into a data directory that no member uses.
func (p Program) restoresElsewhere(args []string) bool {
	if !restoreCommand.MatchString(strings.Join(vocabulary.Operands(args), " ")) {
		return false
	}
	return !slices.ContainsFunc(args, func(arg string) bool {
		dir := filepath.Clean(strings.TrimPrefix(arg, "--data-dir="))
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(p.Dir, dir)
		}
		return notOffline.MatchString(arg) ||
			slices.ContainsFunc(p.Cluster.List(), func(m localcluster.Member) bool { return m.DataDir == dir })
	})
}
