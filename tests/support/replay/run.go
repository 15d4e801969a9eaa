package replay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// Options selects the files that a run writes, and its limits. They do not change the run.
type Options struct {
	Events    string // all events, one in each line
	Page      string // the recording
	LastEvent int    // if not 0, the run saves the page after this number of events, and ends
	Artifacts string // a directory for the history of the clients, if it has a violation
	// Long allows a day or a year, which is skipped otherwise. Such a run can take minutes.
	Long bool
}

// Result is the outcome of a run.
type Result struct {
	Plan   Plan
	Failed bool
	Output string
	Used   time.Duration // processor time
	// Unreached contains the rare states that the run has not reached.
	Unreached []string
}

// limit returns the processor time after which a run counts as stuck. Most runs need less than five seconds.
func (o Options) limit() time.Duration {
	if o.Long {
		return 10 * time.Minute
	}
	return 2 * time.Minute
}

// Run executes a plan in a new process. A failure of the simulation is a result, and not an error.
func (p *Program) Run(ctx context.Context, plan Plan, o Options) (result Result, err error) {
	dir, err := workDir()
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	// A timeout of the test would start a timer and the watchdog of package virtual, which run in real time.
	run := exec.CommandContext(limited, p.path(), "-test.run=^TestSimulation$", "-test.timeout=0",
		fmt.Sprint("-test.short=", !o.Long))
	run.Cancel = func() error { return run.Process.Signal(syscall.SIGQUIT) } // prints the stacks
	run.WaitDelay = 5 * time.Second
	// The directories of the members have relative paths, which are the same in every run. The changed runtime starts
	// the garbage collector. The limit for the memory is for a run that allocates without end.
	run.Dir, run.Env = dir, []string{
		"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=3GiB", "GOTMPDIR=.", "TMPDIR=.",
		fmt.Sprint(SeedVariable, "=", plan.Seed), OnlyVariable + "=" + formatParts(plan.Only),
		EventsVariable + "=" + o.Events, PageVariable + "=" + o.Page, fmt.Sprint(LastEventVariable, "=", o.LastEvent),
		"UPKEEP_TEST_ARTIFACTS=" + cmp.Or(o.Artifacts, dir),
	}
	var output bytes.Buffer
	run.Stdout, run.Stderr = &output, &output
	if err = run.Start(); err == nil {
		go cancelIfStuck(limited, cancel, run.Process.Pid, o.limit())
		err = run.Wait()
	}
	out := output.Bytes()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return Result{}, ctx.Err()
	case limited.Err() != nil:
		out = append([]byte("the run does not end\n"), out...)
	case errors.As(err, &exit) && exit.Exited():
		out = explainDeadlock(out)
	case err != nil:
		return Result{}, fmt.Errorf("running seed %d: %w\n%s", plan.Seed, err, out)
	}
	used := run.ProcessState.UserTime() + run.ProcessState.SystemTime()
	unreached, text := takeUnreached(string(out))
	return Result{Plan: plan, Failed: err != nil, Output: text, Used: used, Unreached: unreached}, nil
}

// cancelIfStuck calls cancel when a process has used more processor time than the limit. The limit for real time is ten times as long, so that a busy
// machine does not make a run fail. It is for a process that hangs in a system call, and for systems on which the processor time is unknown.
func cancelIfStuck(ctx context.Context, cancel func(), pid int, limit time.Duration) {
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, 10*limit)
	defer stop()
	for checks := time.Tick(limit / 20); ; {
		select {
		case <-ctx.Done():
			return
		case <-checks:
			if used, err := proctime.Of(pid); err == nil && used > limit {
				return
			}
		}
	}
}

// explainDeadlock shortens the output of a run in which all goroutines are blocked. Virtual time advances only if they all wait for something in the
// bubble, which Go calls durable. So the other goroutines are the cause, and only their stacks remain.
func explainDeadlock(out []byte) []byte {
	_, stacks, found := bytes.Cut(out, []byte("fatal error: all goroutines are asleep - deadlock!"))
	if !found {
		return out
	}
	out = []byte("virtual time stands still, because these goroutines wait for a mutex or for something outside of the bubble:")
	for stack := range bytes.SplitSeq(stacks, []byte("\n\n")) {
		if header, _, _ := bytes.Cut(stack, []byte("\n")); bytes.Contains(header, []byte("bubble")) && !bytes.Contains(header, []byte("durable")) {
			out = append(append(out, "\n\n"...), stack...)
		}
	}
	return out
}

// workDir creates a directory for a run, in memory if there is plenty of room. Members would react to a disk that is nearly full.
func workDir() (string, error) {
	const memory = "/dev/shm"
	if free, err := vfs.FreeBytes(memory); err == nil && free > 4<<30 {
		if dir, err := os.MkdirTemp(memory, "upkeep-run-"); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", "upkeep-run-")
}

// Cause returns the first line that describes a failure.
func (r Result) Cause() string {
	for line := range strings.Lines(r.Output) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "--- ") && !strings.HasPrefix(line, "simulation: ") {
			return line
		}
	}
	return ""
}

// NotReached begins each line in which a run names a rare state that it has not reached.
const NotReached = "simulation: not reached: "

// takeUnreached separates these lines from the other output.
func takeUnreached(output string) (states []string, rest string) {
	var other strings.Builder
	for line := range strings.Lines(output) {
		if state, found := strings.CutPrefix(line, NotReached); found {
			states = append(states, strings.TrimSpace(state))
		} else {
			other.WriteString(line)
		}
	}
	return states, strings.TrimSpace(other.String())
}

var wordsWithDigits = regexp.MustCompile(`\S*\d\S*`)

// kind returns what two failures with the same cause have in common: the place in the code, and the first words that are not names or numbers.
func (r Result) kind() string {
	place, text, _ := strings.Cut(r.Cause(), " ")
	words := strings.Fields(wordsWithDigits.ReplaceAllString(text, ""))
	return place + strings.Join(words[:min(3, len(words))], " ")
}

// Crashed reports whether the process has ended before the test could report a failure.
func (r Result) Crashed() bool { return r.Failed && !strings.HasSuffix(r.Output, "\nFAIL") }
