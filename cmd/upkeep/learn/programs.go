package learn

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
)

// programs maps the names of programs to their paths. It contains each program of lab.Programs that was found.
type programs map[string]string

// findPrograms searches the directory of this program, and then PATH. It returns an error if it finds neither upkeepctl
// nor etcdctl.
func findPrograms() (programs, error) {
	found := programs{}
	self, err := os.Executable()
	for _, name := range lab.Programs {
		if err == nil {
			if beside := filepath.Join(filepath.Dir(self), name); isProgram(beside) {
				found[name] = beside
				continue
			}
		}
		if path, err := exec.LookPath(name); err == nil {
			found[name] = path
		}
	}
	if found["upkeepctl"] == "" && found["etcdctl"] == "" {
		return nil, errors.New("upkeepctl was found neither next to upkeep nor in PATH; `make build` builds both programs")
	}
	return found, nil
}

func isProgram(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// path returns the path of a program, or of its substitute: upkeepctl has the commands of the other two.
func (p programs) path(name string) string { return cmp.Or(p[name], p["upkeepctl"], p["etcdctl"]) }

// program runs upkeepctl, etcdctl or etcdutl in the directory of the cluster.
func (c *cluster) program(ctx context.Context, call *shell.Call) error {
	cmd := exec.CommandContext(ctx, c.programs.path(call.Name), call.Args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Dir, cmp.Or(call.In, call.Keyboard), call.Out, call.Err
	cmd.Args[0] = call.Name // upkeepctl follows the rules of the tool that it stands in for
	cmd.Env = ownEnviron()
	// A compaction or defragmentation may take longer than etcdctl's default timeout. etcdctl refuses to run if a
	// setting has both a flag and an environment variable.
	if !slices.ContainsFunc(call.Args, func(arg string) bool { return strings.HasPrefix(arg, "--command-timeout") }) {
		cmd.Env = append(cmd.Env, "ETCDCTL_COMMAND_TIMEOUT=1m")
	}
	cmd.Env = append(cmd.Env, call.Env...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) }
	cmd.WaitDelay = 2 * time.Second
	// On Linux, these attributes make the kernel kill the command when the thread that started it ends, and thus also
	// when this program ends. Keep the thread until the command has ended.
	cmd.SysProcAttr = child.Attributes(false)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// ownEnviron returns the environment without the settings of clients, which are meant for another cluster.
func ownEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool {
		return strings.HasPrefix(pair, "ETCDCTL_") || strings.HasPrefix(pair, "UPKEEPCTL_")
	})
}
