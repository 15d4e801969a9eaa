// Package labrun runs the commands of labs, such as "write 20 k 500KB" or "upkeepctl get k", on a cluster.
// course/lab/FORMAT.md lists the commands.
//
// It starts neither members nor programs. In `upkeep learn`, the programs are processes. In the playground, they are function calls.
package labrun

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
)

// Flags returns the flags for members of Upkeep in a lab. Automatic maintenance is off, because it would solve some
// labs before the learner can. In a lab with a shell, they behave like etcd, unless it is about Upkeep's maintenance.
func Flags(l *lab.Lab) []string {
	flags := []string{"--upkeep-defrag=false", "--upkeep-check-interval=0"}
	text := fmt.Sprint(l.Flags, l.FlagsFor)
	for _, step := range append([]lab.Step{{Actions: l.Before}}, l.Steps...) {
		for _, action := range step.Actions {
			if !step.OnlyUpkeep { // such a step is an aside in a lab about etcd
				text += "\n" + action.Command
			}
		}
	}
	if l.Shell && !ownMaintenance.MatchString(text) {
		flags = append(flags, "--like=etcd")
	}
	return append(flags, l.Flags...)
}

var ownMaintenance = regexp.MustCompile(`ctl maintenance |--rebuild-from-peers|--auto-recover|--upkeep-`)

// Runner implements lab.Cluster. All its exported fields must be set before the first call.
type Runner struct {
	Cluster *localcluster.Cluster
	// Founders is the number of members that have founded the cluster.
	Founders int
	// Dir is the working directory of the programs. Root contains it, and all other files that the shell may use.
	Dir, Root string
	// Virtual is set if the members run in virtual time.
	Virtual bool
	// Plain is set if the lab has no shell.
	Plain bool
	// Program runs one of lab.Programs.
	Program shell.Command
	// ByteTime is how long the command write pauses for each byte, except in a plain line. It may be 0.
	ByteTime time.Duration
	// Window is the terminal that shows the lab. It may be nil.
	Window io.Writer

	services services
	ids      memberIDs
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
