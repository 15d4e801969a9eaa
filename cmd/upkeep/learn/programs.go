package learn

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/internal/vocabulary"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/client"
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
	program := client.Program{Path: c.programs.path(call.Name), Dir: c.Dir, Environ: ownEnviron(), Patient: true}
	if call.Keyboard != nil { // the learner has typed the command
		if err := vocabulary.CheckArguments(call.Args); err != nil {
			return err
		}
		program.Patient = client.DeservesPatience(ctx, c.Cluster, call.Args)
	}
	client.HideRetries(call)
	return program.Run(ctx, call)
}

// ownEnviron returns the environment without the settings of clients, which are meant for another cluster.
func ownEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool {
		return strings.HasPrefix(pair, "ETCDCTL_") || strings.HasPrefix(pair, "UPKEEPCTL_")
	})
}
