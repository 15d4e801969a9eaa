package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// Config configures a shell. Only Root and Dir are required.
type Config struct {
	// Root contains all files that the shell may use, and Dir is its working directory. Both are absolute.
	Root, Dir string
	// Commands are added to the tools of this package, and replace those with the same names.
	Commands map[string]Command
	// Addresses returns the addresses that clients may connect to, such as 127.0.0.1:2379.
	Addresses func() []string
	// Variable returns a function for the current value of a variable such as $rev, or nil for any other name. Once a
	// script assigns to such a variable, it is an ordinary one in that shell or subshell, until it is unset.
	Variable func(name string) func(context.Context) string
}

// Terminal connects a script to the user. Only Out is required.
type Terminal struct {
	// Out receives the output and the errors, from one goroutine at a time.
	Out io.Writer
	// Keyboard is passed on as [Call.Keyboard].
	Keyboard io.Reader
	// Typed is set if a user has written the script at a prompt.
	Typed bool
	// Columns is the width of the window that shows Out, or 0.
	Columns int
	// More returns the next line of a script that is incomplete, without its line break.
	More func(context.Context) (string, error)
	// Around is called for each statement at the top level of the script, and must call run.
	Around func(ctx context.Context, text string, run func() error) error
}

// Shell keeps variables, functions and aliases from one script to the next. Scripts may run concurrently, as in several
// terminals. Only the changes of the newest one are kept.
type Shell struct {
	config  Config
	jobs    context.Context // see KeepJobs; nil without it
	defined sync.Map        // has the names of functions and aliases as keys

	mu struct {
		sync.Mutex
		state  *interp.Runner // each script gets a copy, unless the shell keeps jobs
		newest *script
		vars   map[string]expand.Variable // after the last statement
	}
}

// script is the state of one call of Run. The handlers of the interpreter find it in their context.
type script struct {
	terminal Terminal
	commands atomic.Int64
	abort    context.CancelCauseFunc
}

type scriptKey struct{}

func scriptOf(ctx context.Context) *script { return ctx.Value(scriptKey{}).(*script) }

// New returns a shell without variables.
func New(config Config) *Shell { return &Shell{config: config} }

// Defines reports whether a script has defined a function or an alias with a name.
func (s *Shell) Defines(name string) bool {
	_, ok := s.defined.Load(name)
	return ok
}

// Getenv returns the value of a variable that a script has exported, or "".
func (s *Shell) Getenv(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.mu.vars[name]; v.Exported {
		return v.Str
	}
	return ""
}

// Run runs a script, and waits for its background jobs, unless the shell keeps them. If it returns an error, it has
// already printed the reason.
func (s *Shell) Run(ctx context.Context, text string, t Terminal) error {
	t.Out = Locked(t.Out)
	err := s.run(ctx, text, t)
	if err != nil && !errors.As(err, new(interp.ExitStatus)) && ctx.Err() == nil {
		fmt.Fprintln(t.Out, err)
	}
	return err
}

func (s *Shell) run(ctx context.Context, text string, t Terminal) error {
	text, file, err := read(ctx, text, t.More)
	if err != nil {
		return err
	}
	current := &script{terminal: t}
	leavesJobs := s.jobs != nil && startsJob(file)
	if leavesJobs {
		current.terminal.Keyboard = nil // it belongs to the prompt
	}
	ctx, current.abort = context.WithCancelCause(context.WithValue(ctx, scriptKey{}, current))
	defer current.abort(nil)
	runner, err := s.begin(current, t.Out)
	if err != nil {
		return err
	}
	for _, statement := range file.Stmts {
		source := strings.TrimRight(sourceOf(text, statement), "; ")
		s.prepare(statement)
		run := func() error { return runner.Run(ctx, statement) }
		if t.Around == nil {
			err = run()
		} else {
			err = t.Around(ctx, source, run)
		}
		s.keep(current, runner)
		if runner.Exited() || ctx.Err() != nil {
			break
		}
	}
	if leavesJobs {
		announceJobs(ctx, runner, t.Out)
	} else if s.jobs == nil {
		runner.WaitBackground()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// begin returns an interpreter with the state that earlier scripts have left.
func (s *Shell) begin(current *script, out io.Writer) (runner *interp.Runner, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.state == nil {
		environ := []string{"HOME=" + s.config.Dir}
		s.mu.state, err = s.newRunner(environ, interp.Interactive(true), interp.BackgroundContext(s.jobs))
		if err != nil {
			return nil, err
		}
	}
	if runner = s.mu.state; s.jobs == nil { // a copy would not know the jobs
		s.mu.newest, runner = current, runner.Subshell()
	}
	// The interpreter does not get the keyboard, because it would read from it before any command asks for input.
	return runner, interp.StdIO(nil, out, out)(runner)
}

func (s *Shell) keep(current *script, runner *interp.Runner) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.vars = maps.Clone(runner.Vars)
	if s.mu.newest == current {
		s.mu.state = runner.Subshell()
	}
}

func (s *Shell) newRunner(environ []string, options ...interp.RunnerOption) (*interp.Runner, error) {
	return interp.New(append(options,
		interp.Env(expand.ListEnviron(environ...)), interp.Dir(s.config.Dir), interp.CallHandler(s.admit),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc { return s.execute }),
		interp.OpenHandler(s.open), interp.StatHandler(s.stat), interp.ReadDirHandler2(s.readDir),
		interp.AccessHandler(s.access),
		interp.ProcSubstHandler(func(ctx context.Context, _ syntax.ProcOperator) (*interp.ProcSubstFile, error) {
			scriptOf(ctx).abort(errors.New("this shell has no <(…) and >(…); use a pipe or a file"))
			return nil, errors.ErrUnsupported
		}),
	)...)
}

// Locked returns a writer that the commands of a pipe can share.
func Locked(out io.Writer) io.Writer { return &lockedWriter{out: out} }

type lockedWriter struct {
	mu  sync.Mutex
	out io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Write(p)
}
