package labrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/fleet"
)

func (r *Runner) firstEndpoint(context.Context) string { return r.Cluster.Endpoints()[0] }

// RunningEndpoint returns the address of the first member that runs, or of the first member if none does.
func (r *Runner) RunningEndpoint(ctx context.Context) string {
	members, _ := r.Cluster.Members(ctx) // fails only if ctx has ended
	for _, m := range members {
		if m.State == string(fleet.Serving) || m.State == string(fleet.Starting) {
			return strings.TrimPrefix(m.ClientURL, "http://")
		}
	}
	return r.firstEndpoint(ctx)
}

// bareProgram runs a command of upkeepctl that was typed without the name of the program.
func (r *Runner) bareProgram(ctx context.Context, c *shell.Call) error {
	c.Name, c.Args = "upkeepctl", append([]string{c.Name}, c.Args...)
	if err := vocabulary.CheckArguments(c.Args); err != nil {
		return err
	}
	return r.program(ctx, c, r.RunningEndpoint)
}

// program runs one of lab.Programs. It adapts a command line from a guide to this cluster.
func (r *Runner) program(ctx context.Context, c *shell.Call, endpoint func(context.Context) string) error {
	if api := c.Getenv("ETCDCTL_API"); api != "" && api != "3" {
		return errors.New("only version 3 of the API exists; set ETCDCTL_API=3")
	}
	c.Unsetenv("ETCDCTL_API") // etcdctl would warn that it no longer needs it
	secure := false
	for _, name := range []string{"cacert", "cert", "key"} {
		flags, variable := takeSetting(c, name)
		secure = secure || len(flags) > 0 || variable != ""
	}
	lists, variable := takeSetting(c, "endpoints")
	if variable != "" && len(lists) > 0 && c.Name != "upkeepctl" {
		return errors.New("etcdctl refuses --endpoints while ETCDCTL_ENDPOINTS is set; unset the variable")
	}
	if variable != "" && len(lists) == 0 {
		lists = []string{variable}
	}
	named := len(lists) > 0
	if !named {
		lists = []string{endpoint(ctx)}
	}
	endpoints := strings.Split(strings.Join(lists, ","), ",")
	for i, address := range endpoints {
		member, err := c.Locate(address)
		if err != nil {
			return fmt.Errorf("the endpoint %w", err)
		}
		if endpoints[i] = member.Host; strings.Contains(address, "://") {
			endpoints[i] = member.String()
		}
		secure = secure || strings.HasPrefix(address, "https:")
	}
	if secure {
		fmt.Fprintln(c.Err, shell.NoTLS)
	}
	c.Setenv("ETCDCTL_ENDPOINTS", strings.Join(endpoints, ","))
	err := r.Program(ctx, c)
	if err != nil && !named && c.Name != "etcdutl" && ctx.Err() == nil {
		if other := r.RunningEndpoint(ctx); other != endpoints[0] {
			fmt.Fprintf(c.Err, "Note: %s talks to %s, which is down. Add --endpoints=%s\n", c.Name, endpoints[0], other)
		}
	}
	return err
}

// takeSetting removes a setting of etcdctl from the arguments and from the environment, and returns its values.
func takeSetting(c *shell.Call, name string) (flags []string, variable string) {
	for _, prefix := range []string{"ETCDCTL_", "UPKEEPCTL_"} {
		if value := c.Getenv(prefix + strings.ToUpper(name)); value != "" {
			variable = value
		}
		c.Unsetenv(prefix + strings.ToUpper(name))
	}
	flags, c.Args = takeFlag(c.Args, name)
	return flags, variable
}

// takeFlag returns the values of a flag, and all other arguments.
func takeFlag(args []string, name string) (values, rest []string) {
	for i := 0; i < len(args); i++ {
		switch value, joined := strings.CutPrefix(args[i], "--"+name+"="); {
		case args[i] == "--":
			return values, slices.Concat(rest, args[i:])
		case joined:
			values = append(values, value)
		case args[i] == "--"+name && i+1 < len(args):
			i++
			values = append(values, args[i])
		default:
			rest = append(rest, args[i])
		}
	}
	return values, rest
}
