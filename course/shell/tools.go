package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// tools returns the commands that every shell has. It cannot be a variable, because some tools run others.
func tools() map[string]Command {
	return map[string]Command{
		"cat": cat, "cp": cp, "dd": dd, "du": du, "ls": ls, "mkdir": mkdir, "mv": mv, "rm": rm,
		"base64": base64Tool, "cut": cut, "head": headOrTail, "seq": seq, "tail": headOrTail, "tr": tr, "wc": wc,
		"grep": grep, "egrep": grep, "jq": jq, "curl": curl, "sort": sortLines, "uniq": uniq, "date": date,
		"clear": clearScreen, "env": env, "sudo": env, "sh": sh, "bash": sh, "sleep": sleep,
	}
}

// Has reports whether every shell has a command.
func Has(name string) bool { return tools()[name] != nil || slices.Contains(builtins, name) }

// CutsText reports whether a command is the tool cut, which always has an option. Clusters have a command cut, too.
func CutsText(words []string) bool {
	return len(words) > 1 && words[0] == "cut" && strings.HasPrefix(words[1], "-")
}

// Names returns the names of all commands, in no order.
func (s *Shell) Names() []string {
	return slices.Concat(builtins, slices.Collect(maps.Keys(tools())), slices.Collect(maps.Keys(s.config.Commands)))
}

// adviceFor says what to do instead of a missing command.
func adviceFor(name string) string {
	switch name {
	case "awk", "sed":
		return "use cut, tr, grep -o or jq"
	case "cd":
		return "this shell stays in one directory, so name files by their paths"
	case "systemctl", "service", "docker", "kubectl", "pkill":
		return "control the members with status, stop 1, start 1, or etcd FLAGS"
	}
	return "type help"
}

func newFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}

// parse removes the options from c.Args, and checks that at least a number of arguments remain.
func (c *Call) parse(flags *pflag.FlagSet, least int) error {
	var known []string
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Shorthand == "" {
			known = append(known, "--"+flag.Name)
		} else {
			known = append(known, "-"+flag.Shorthand)
		}
	})
	options := "has no options"
	if len(known) > 0 {
		options = "has the options " + strings.Join(known, " ")
	}
	err := flags.Parse(c.Args)
	if errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(c.Out, "In this shell,", c.Name, options)
	}
	if err != nil {
		return fmt.Errorf("%w; in this shell, %s %s", err, c.Name, options)
	}
	if c.Args = flags.Args(); len(c.Args) < least {
		return errors.New("an argument is missing")
	}
	return nil
}

func clearScreen(_ context.Context, c *Call) error {
	_, err := io.WriteString(c.Out, "\x1b[H\x1b[2J")
	return err
}

// env is also sudo, because the shell has only one user.
func env(ctx context.Context, c *Call) error {
	flags := newFlags()
	flags.SetInterspersed(false)
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	for i, arg := range c.Args {
		name, value, assigns := strings.Cut(arg, "=")
		if !assigns {
			return c.Run(ctx, c.Args[i:]...)
		}
		c.Setenv(name, value)
	}
	if c.Name == "sudo" {
		return errors.New("the command is missing")
	}
	_, err := fmt.Fprintln(c.Out, strings.Join(c.Env, "\n"))
	return err
}

func sh(ctx context.Context, c *Call) error {
	flags := newFlags()
	flags.SetInterspersed(false)
	inline := flags.BoolP("command", "c", false, "")
	if err := c.parse(flags, 1); err != nil {
		return err
	}
	if *inline {
		return c.script(ctx, c.Args[0], c.Args[min(2, len(c.Args)):]) // the second argument would be $0
	}
	text, err := c.readAll(ctx, c.Args[:1])
	if err != nil {
		return err
	}
	return c.script(ctx, text, c.Args[1:])
}

// Seconds parses the duration of sleep or timeout, such as 0.5 or 2m.
func Seconds(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		d, err = time.ParseDuration(text + "s")
	}
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a duration such as 5, 0.5 or 2m", text)
	}
	return d, nil
}

func sleep(ctx context.Context, c *Call) error {
	d, err := Seconds(strings.Join(c.Args, " "))
	if err != nil {
		return err
	}
	return routine.Sleep(ctx, d)
}
