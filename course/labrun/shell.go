package labrun

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// NewShell returns a shell for the lines that a learner types. It has the commands of labs and those in more, and the
// notes of the session as variables.
func (r *Runner) NewShell(session *lab.Session, more map[string]shell.Command) *shell.Shell {
	config := r.shellConfig(r.firstEndpoint)
	config.Commands["timeout"] = timeout(timedOut)
	for _, name := range []string{"member", "hint", "code"} {
		config.Commands[name] = SessionCommand(session)
	}
	if session.State().Mission {
		for _, v := range verbs.Table {
			config.Commands[v.Name] = inMission(config.Commands[v.Name])
		}
	}
	maps.Copy(config.Commands, more)
	config.Variable = func(name string) func(context.Context) string {
		if value, ok := session.Note(name); ok {
			return func(context.Context) string { return value }
		}
		return r.variables().lookUp(name)
	}
	return shell.New(config)
}

// inMission returns a command that refuses the forms which a mission does not allow.
func inMission(run shell.Command) shell.Command {
	return func(ctx context.Context, c *shell.Call) error {
		if err := vocabulary.CheckInMission(append([]string{c.Name}, c.Args...)); err != nil {
			return err
		}
		return run(ctx, c)
	}
}

// PromptShell returns a shell for a cluster without a lab, which may use the files in dir. It has the given commands,
// and the variables and the commands write, wait and timeout of labs.
func PromptShell(cluster Observed, virtual bool, dir string, commands map[string]shell.Command) *shell.Shell {
	commands = maps.Clone(commands)
	commands["timeout"] = timeout(timedOut)
	commands["wait"] = func(ctx context.Context, c *shell.Call) error {
		d, err := lab.ParseWait(c.Args)
		switch {
		case err != nil:
			return err
		case virtual:
			return c.Run(ctx, "advance", d.String())
		}
		return routine.Sleep(ctx, d)
	}
	commands["write"] = func(ctx context.Context, c *shell.Call) error {
		return writeTo(ctx, c, 0, func() (*grpc.ClientConn, error) { return cluster.DialServing(ctx) })
	}
	return shell.New(shell.Config{
		Root: dir, Dir: dir, Commands: commands, Addresses: cluster.Endpoints,
		Variable: variables{cluster, dir, &memberIDs{}}.lookUp,
	})
}

// SessionCommand returns a command that passes its line to [lab.Session.Command].
func SessionCommand(session *lab.Session) shell.Command {
	return func(ctx context.Context, c *shell.Call) error {
		printed, err := session.Command(ctx, c.Name+" "+shell.Join(c.Args...))
		fmt.Fprint(c.Out, printed)
		return err
	}
}

// shellConfig configures a shell whose programs use the result of endpoint, unless they are given other endpoints.
func (r *Runner) shellConfig(endpoint func(context.Context) string) shell.Config {
	commands := map[string]shell.Command{
		"write": r.write, "wait": r.wait, "sleep": r.sleep, "every": r.every, "serve": r.serve, "etcd": r.etcd,
		"timeout": timeout(0), "retry": retry, "await": await, "verify": r.verify, "served": r.served,
	}
	for _, v := range verbs.Table {
		commands[v.Name] = r.verb
	}
	commands["status"] = r.status
	for _, name := range vocabulary.Client {
		commands[name] = r.bareProgram
	}
	for _, name := range lab.Programs {
		commands[name] = func(ctx context.Context, c *shell.Call) error { return r.program(ctx, c, endpoint) }
	}
	return shell.Config{
		Root: r.Root, Dir: r.Dir, Commands: commands, Addresses: r.Cluster.Endpoints, Variable: r.variables().lookUp,
	}
}

// Revision returns the highest revision of the members.
func (r *Runner) Revision(ctx context.Context) string {
	return strconv.FormatInt(r.LastRevision(ctx), 10)
}
