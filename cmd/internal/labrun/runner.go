// Package labrun runs the commands of labs, such as "write 20 k 500KB" or "upkeepctl get k", on a cluster.
// cmd/upkeep/learn/lab/FORMAT.md lists the commands.
//
// It starts neither members nor programs. In `upkeep learn`, the programs are processes. In the playground, they are function calls.
package labrun

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/internal/localcluster"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
)

// Quiet contains the flags that turn off automatic maintenance, which would solve some labs before the learner can.
var Quiet = []string{"--upkeep-defrag=false", "--upkeep-check-interval=0"}

// Runner implements lab.Cluster. All its exported fields must be set before the first call.
type Runner struct {
	Cluster *localcluster.Cluster
	// Founders is the number of members that have founded the cluster.
	Founders int
	// Dir is the working directory of the programs.
	Dir string
	// Virtual is set if the members run in virtual time.
	Virtual bool
	// Program runs one of lab.Programs, with input as its standard input. If the program fails, the error has the method ExitCode.
	Program func(ctx context.Context, name string, args []string, input string, out io.Writer) error

	services services
	ids      struct {
		sync.Mutex
		byURL map[string]string // member IDs by peer URL
	}
}

// Prepare runs the commands that precede the first step of a lab. etcd is set if the members run etcd.
func (r *Runner) Prepare(ctx context.Context, l *lab.Lab, etcd bool) error {
	session := lab.NewSession(l, 0, r, etcd)
	for _, a := range l.Before {
		line := session.Expand(a.Command)
		if printed, err := r.Run(ctx, line); (err != nil) != a.Fails {
			return fmt.Errorf("preparing the cluster with %q: %w\n%s", line, err, printed)
		}
	}
	return nil
}

// Stop ends the clients that commands have started in the background.
func (r *Runner) Stop() { r.services.stop() }
