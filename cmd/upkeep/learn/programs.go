package learn

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/client"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
)

// programs maps the names of programs to their paths. It contains each program of lab.Programs that was found.
type programs map[string]string

// findPrograms searches the directory of this program, and then PATH. It returns an error if it finds neither upkeepctl
// nor etcdctl.
func findPrograms() (programs, error) {
	found := programs{}
	for _, name := range lab.Programs {
		if path, err := exec.LookPath(cmp.Or(client.Beside(name), name)); err == nil {
			found[name] = path
		}
	}
	if found["upkeepctl"] == "" && found["etcdctl"] == "" {
		return nil, client.ErrMissing
	}
	return found, nil
}

// path returns the path of a program, or of its substitute: upkeepctl has the commands of the other two.
func (p programs) path(name string) string { return cmp.Or(p[name], p["upkeepctl"], p["etcdctl"]) }

// program runs upkeepctl, etcdctl or etcdutl in the directory of the cluster.
func (c *cluster) program(ctx context.Context, call *shell.Call) error {
	program := client.Program{
		Path: c.programs.path(call.Name), Dir: c.Dir, Environ: ownEnviron(), Cluster: c.Cluster,
		Patient: call.Keyboard == nil, Verbatim: !call.Typed(),
	}
	return program.Run(ctx, call)
}

// ownEnviron returns the environment without the settings of clients, which are meant for another cluster.
func ownEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool {
		return strings.HasPrefix(pair, "ETCDCTL_") || strings.HasPrefix(pair, "UPKEEPCTL_")
	})
}
