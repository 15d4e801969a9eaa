package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
)

// Command executes a call. The shell prints its error, unless it is a [Status] or has the method ExitCode.
type Command func(context.Context, *Call) error

// Call has the arguments and the surroundings of a command.
type Call struct {
	Name string
	Args []string
	// Env has the exported variables, as NAME=VALUE.
	Env []string
	// In is a pipe or a file, or nil. Without it, an interactive command reads from Keyboard, which may be nil, too.
	In, Keyboard io.Reader
	Out, Err     io.Writer

	shell    *Shell
	terminal Terminal
}

// Typed reports whether a user has written the command at a prompt.
func (c *Call) Typed() bool { return c.terminal.Typed }

// Columns returns the width of the window, or 0 if Out is a pipe or a file.
func (c *Call) Columns() int {
	if c.Out != c.terminal.Out {
		return 0
	}
	return c.terminal.Columns
}

// Status returns the error for an exit status, which is nil for 0.
func Status(code int) error {
	if code == 0 {
		return nil
	}
	return interp.ExitStatus(code) //nolint:gosec // a status has one byte
}

// Code returns the exit status for a result of [Call.Run].
func Code(err error) int {
	if status, ok := errors.AsType[interp.ExitStatus](err); ok || err == nil {
		return int(status)
	}
	return 1
}

const (
	mostCommands = 20_000 // in one script
	// A script regularly sleeps for a moment. In a tab, nothing else can run until then, not even Ctrl-C.
	commandsPerPause = 4
	notFound         = 127
)

var errTooLong = fmt.Errorf("stopped after %d commands; use a shorter loop", mostCommands)

// builtins are the commands of the interpreter that scripts may use. Those that run a text, such as eval, are missing,
// because prepare would not see its loops.
var builtins = strings.Fields(": [ alias break continue echo exit false jobs kill printf pwd read return set shift " +
	"test true unalias unset wait")

// notBuiltin is put before a name to hide the interpreter's command.
const notBuiltin = "./"

// admit is called before each command, including builtins and functions.
func (s *Shell) admit(ctx context.Context, args []string) ([]string, error) {
	current, name := scriptOf(ctx), args[0]
	switch count := current.commands.Add(1); {
	case count > mostCommands:
		current.abort(errTooLong)
		return nil, errTooLong
	case count%commandsPerPause == 0:
		time.Sleep(time.Millisecond)
	}
	switch {
	case name == "read" && interp.HandlerCtx(ctx).Stdin == nil:
		return nil, errors.New("read needs a pipe or a file in this shell")
	case name == "alias" && slices.ContainsFunc(args, func(arg string) bool { return strings.ContainsAny(arg, "(`;\n") }):
		return nil, errors.New("an alias can have only one command in this shell; define a function")
	case name == "alias":
		for _, arg := range args[1:] {
			if alias, _, defines := strings.Cut(arg, "="); defines {
				s.defined.Store(alias, true)
			}
		}
	case name == "printf":
		formatted, err := withNumbersFormatted(args[1:])
		if err != nil {
			fmt.Fprintln(interp.HandlerCtx(ctx).Stderr, err)
			return []string{"false"}, nil // an error would end the script
		}
		return append([]string{name}, formatted...), nil
	case ControlsJobs(args):
	case interp.IsBuiltin(name) && (s.config.Commands[name] != nil || !slices.Contains(builtins, name)):
		return append([]string{notBuiltin + name}, args[1:]...), nil
	}
	return args, nil
}

// execute is called for each command that is neither a builtin nor a function.
func (s *Shell) execute(ctx context.Context, args []string) error {
	if args[0] == refreshCommand {
		return s.refresh(ctx, args[1:])
	}
	handler, t := interp.HandlerCtx(ctx), scriptOf(ctx).terminal
	c := Call{In: handler.Stdin, Keyboard: t.Keyboard, Out: handler.Stdout, Err: handler.Stderr, shell: s, terminal: t}
	for name, v := range maps.Collect(handler.Env.Each) { // of two variables with one name, the inner one comes last
		if v.Exported && v.IsSet() && v.Kind == expand.String {
			c.Env = append(c.Env, name+"="+v.Str)
		}
	}
	slices.Sort(c.Env)
	return c.Run(ctx, args...)
}

// Run runs another command with the variables and streams of c. It prints errors, and returns a [Status].
func (c Call) Run(ctx context.Context, words ...string) (err error) {
	c.Name, c.Args = WithoutPath(strings.TrimPrefix(words[0], notBuiltin)), words[1:]
	if command := c.shell.config.Commands[c.Name]; command != nil && !CutsText(words) {
		err = command(ctx, &c)
	} else if tool := tools()[c.Name]; tool != nil {
		if err = tool(ctx, &c); err != nil {
			err = fmt.Errorf("%s: %w", c.Name, err)
		}
	} else if slices.Contains(builtins, c.Name) {
		err = c.script(ctx, `"$@"`, append([]string{c.Name}, c.Args...))
	} else {
		fmt.Fprintf(c.Err, "unknown command %q; %s\n", c.Name, adviceFor(c.Name))
		return Status(notFound)
	}
	var exit interface{ ExitCode() int }
	switch {
	case err == nil, errors.As(err, new(interp.ExitStatus)):
	case errors.As(err, &exit):
		return Status(exit.ExitCode())
	case errors.Is(err, pflag.ErrHelp):
		return nil
	case ctx.Err() == nil && !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, syscall.EPIPE):
		fmt.Fprintln(c.Err, err)
	}
	return Status(Code(err))
}

// script runs a text in a new interpreter, which has only the exported variables.
func (c *Call) script(ctx context.Context, text string, params []string) error {
	file, err := parse(text)
	if err != nil {
		return err
	}
	runner, err := c.shell.newRunner(c.Env, interp.StdIO(c.In, c.Out, c.Err),
		interp.Params(append([]string{"--"}, params...)...))
	if err != nil {
		return err
	}
	c.shell.prepare(file)
	defer runner.WaitBackground()
	return runner.Run(ctx, file)
}

// Getenv returns the value of an exported variable.
func (c *Call) Getenv(name string) string { return expand.ListEnviron(c.Env...).Get(name).Str }

// Unsetenv removes a variable from Env.
func (c *Call) Unsetenv(name string) {
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
}

// Setenv adds a variable to Env, or replaces it.
func (c *Call) Setenv(name, value string) {
	c.Unsetenv(name)
	c.Env = append(c.Env, name+"="+value)
}
