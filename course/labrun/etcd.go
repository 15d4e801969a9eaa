package labrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

const etcdHelp = `etcd FLAGS                restarts the running members with these flags
etcd --name m2 FLAGS      restarts m2
etcd --data-dir=DIR       stops all members, and starts the first one from DIR
etcd --force-new-cluster  stops all members, and starts the first one as a cluster of its own
`

// etcd restarts members with other flags. Where a guide starts a server, one is already running here.
func (r *Runner) etcd(ctx context.Context, c *shell.Call) error {
	if slices.Contains(c.Args, "--help") || slices.Contains(c.Args, "-h") {
		_, err := io.WriteString(c.Out, etcdHelp)
		return err
	}
	if slices.Contains(c.Args, "--version") {
		return c.Run(ctx, "sh", "-c", `curl "$1/version" && echo`, "sh", r.RunningEndpoint(ctx))
	}
	for _, pair := range c.Env {
		if name, _, _ := strings.Cut(pair, "="); slices.ContainsFunc(config.Flags(), func(f config.Flag) bool {
			return name == "ETCD_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		}) {
			return fmt.Errorf("the members do not get the variable %s; unset it, and use the flag", name)
		}
	}
	names, flags := takeFlag(c.Args, "name")
	flags, dir, err := r.memberFlags(c, flags)
	if err != nil {
		return err
	}
	members, err := r.Cluster.Members(ctx)
	if err != nil {
		return err
	}
	forced := slices.Contains(flags, "--force-new-cluster") || slices.Contains(flags, "--force-new-cluster=true")
	alone := dir != "" || forced
	if len(names) > 0 {
		members = slices.DeleteFunc(members, func(m control.Member) bool { return m.Name != names[len(names)-1] })
		if len(members) == 0 {
			return fmt.Errorf("there is no member %q; status shows the names", names[len(names)-1])
		}
	} else if running := slices.DeleteFunc(slices.Clone(members), hasExited); len(running) > 0 && !alone {
		members = running
	}
	if alone {
		if err := r.checkUnused(dir, members[0].Number); err != nil {
			return err
		}
		for _, m := range members {
			if hasExited(m) {
				continue
			}
			if err := r.do(ctx, verbs.Command{Verb: "stop", Member: m.Number}, c.Out); err != nil {
				return err
			}
		}
		members = members[:1]
	}
	for _, m := range members {
		if err := r.startWith(ctx, verbs.Command{Verb: "restart", Member: m.Number}, flags, dir, c.Out); err != nil {
			return err
		}
	}
	return nil
}

func hasExited(m control.Member) bool { return m.State == string(fleet.Exited) }

// startWith executes start or restart with further flags, and with another data directory unless dir is "". The member
// keeps both for later starts, unless this one fails.
func (r *Runner) startWith(
	ctx context.Context, command verbs.Command, flags []string, dir string, out io.Writer,
) error {
	if command.Member <= 0 {
		return errors.New("with flags, name the member by its number, as in: start 2 --pre-vote=false")
	}
	if err := r.checkUnused(dir, command.Member); err != nil {
		return err
	}
	undo := r.Cluster.Reconfigure(command.Member, dir, flags)
	err := r.do(ctx, command, out)
	if err != nil && ctx.Err() == nil {
		undo()
	}
	return err
}

// checkUnused returns an error if dir belongs to a member with another number.
func (r *Runner) checkUnused(dir string, number int) error {
	for _, m := range r.Cluster.List() {
		if m.DataDir == dir && m.Number != number {
			return fmt.Errorf("%s is the data directory of %s; each member needs its own", dir, m.Name)
		}
	}
	return nil
}

var tlsSwitch = regexp.MustCompile(`^--(peer-)?(client-cert-auth|auto-tls)(=|$)`)

// memberFlags checks the flags for a member. It removes those for certificates, and returns the data directory apart.
func (r *Runner) memberFlags(c *shell.Call, given []string) (flags []string, dir string, err error) {
	flags = slices.DeleteFunc(slices.Clone(given), tlsSwitch.MatchString)
	for _, name := range []string{"cert-file", "key-file", "trusted-ca-file"} {
		_, flags = takeFlag(flags, name)
		_, flags = takeFlag(flags, "peer-"+name)
	}
	if len(flags) < len(given) {
		fmt.Fprintln(c.Err, shell.NoTLS)
	}
	dirs, flags := takeFlag(flags, "data-dir")
	if len(dirs) > 0 {
		if dir, err = c.Path(dirs[len(dirs)-1]); err != nil {
			return nil, "", err
		}
		if _, err := os.Stat(filepath.Join(dir, "member")); err != nil {
			fmt.Fprintf(c.Err, "Note: %s has no data of a member.\n", dirs[len(dirs)-1])
		}
	}
	warnings, err := r.Cluster.CheckFurtherFlags(flags)
	for _, warning := range warnings {
		fmt.Fprintln(c.Err, "Note:", warning)
	}
	return flags, dir, err
}
