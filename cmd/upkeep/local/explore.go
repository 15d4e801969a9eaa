package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/subprocess"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/explore"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// A test command usually starts its clusters itself. They inherit these environment variables from --explore.
const (
	// faultsVariable contains the schedule of faults.
	faultsVariable = "UPKEEP_FAULTS"
	// requestsVariable names a file to which the clusters add a line for each request: its number, and whether it is a write.
	// Further lines have the number and a trait.
	requestsVariable = "UPKEEP_EXPLORE_REQUESTS"
)

// followExplorer applies the environment variables of --explore to the settings of a cluster.
func followExplorer(s *engine.Settings) (err error) {
	if s.Schedule, err = faults.ParseSchedule(os.Getenv(faultsVariable)); err != nil {
		return fmt.Errorf("%s: %w", faultsVariable, err)
	}
	if path := os.Getenv(requestsVariable); path != "" {
		s.Requested, s.Noted = logRequests(path)
	}
	return nil
}

// logRequests returns the functions that add a request to a file. They ignore errors: the file is gone if a cluster has outlived its run.
func logRequests(path string) (requested func(number int, write bool), noted func(number int, trait string)) {
	add := func(number int, kind any) {
		if file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0); err == nil {
			fmt.Fprintln(file, number, kind)
			file.Close()
		}
	}
	return func(number int, write bool) { add(number, write) }, func(number int, trait string) { add(number, trait) }
}

// readRequests returns, for each number of a request in the file, whether it was a write in any test, and its traits in all tests.
func readRequests(path string) (writes []bool, traits map[explore.Trait]bool, err error) {
	text, err := os.ReadFile(path)
	traits = map[explore.Trait]bool{}
	for line := range strings.Lines(string(text)) {
		var number int
		var kind string
		if _, err := fmt.Sscan(line, &number, &kind); err == nil && number > 0 {
			writes = append(writes, make([]bool, max(0, number-len(writes)))...)
			writes[number-1] = writes[number-1] || kind == "true"
			traits[explore.Trait{Request: number, Name: kind}] = true
		}
	}
	return writes, traits, err
}

// setFaults parses the value of --faults.
func (o *options) setFaults(list string) error {
	o.faults = strings.Split(list, ",")
	for _, kind := range o.faults {
		if !slices.Contains(faults.Schedulable, kind) {
			return fmt.Errorf("%q is not one of %s", kind, strings.Join(faults.Schedulable, ", "))
		}
	}
	return nil
}

var errNoRequest = errors.New("the command has passed without sending a request; if it caches results, turn that " +
	"off, as with go test -count=1")

// explorer runs the command of --explore.
type explorer struct {
	*workspace
	count int
	// limit is how long a run may take. It is 0 until the run without faults has ended.
	limit time.Duration
}

// A run with faults has failed if it takes slowdown times as long as the run without, and at least shortestLimit.
const slowdown, shortestLimit = 10, 30 * time.Second

// runExplorer searches for a schedule of faults under which the command fails. If the environment has a schedule, it runs only this one.
func (o *options) runExplorer(ctx context.Context) error {
	return o.withWorkspace(ctx, os.Stderr, func(w *workspace) error { return (&explorer{workspace: w}).search(ctx) })
}

func (e *explorer) search(ctx context.Context) error {
	o, settings := e.options, e.config.Engine
	if settings.Schedule != nil {
		outcome, err := e.run(ctx, settings.Schedule)
		if fmt.Print(outcome.Output); errors.Is(err, errNoRequest) { // a single run has the status of its command
			fmt.Fprintln(os.Stderr, "upkeep local: warning:", err)
			return nil
		}
		if err == nil && outcome.Failure != "" {
			err = fmt.Errorf("the command fails with %s=%s (%s)", faultsVariable, settings.Schedule, outcome.Failure)
		}
		return err
	}
	result, err := explore.Search{
		Runs: o.runs, Seed: o.seed, Faults: o.faults, Run: func(s faults.Schedule) (explore.Outcome, error) { return e.run(ctx, s) },
	}.Do()
	if err != nil {
		return err
	}
	if result.Schedule == nil {
		fmt.Printf("The command has passed under %d schedules of faults, with seed %d.\n", result.Tried, o.seed)
		return nil
	}
	fmt.Printf("\nThe output with the smallest schedule that fails:\n\n%s\nTo repeat it:\n\n  %s=%s upkeep local %s\n\n",
		result.Outcome.Output, faultsVariable, result.Schedule, shellWords(o.args))
	if !result.Repeats {
		fmt.Println("A second run with this schedule has passed, so the failure also depends on the timing of the command.")
	}
	return fmt.Errorf("the command fails with the faults %s (%s)", result.Schedule, result.Outcome.Failure)
}

// run runs the command once. It offers the command a new cluster, and adds its timeline to the output if the command has used it and fails.
func (e *explorer) run(ctx context.Context, schedule faults.Schedule) (outcome explore.Outcome, err error) {
	e.count++
	dir := filepath.Join(e.config.Dir, fmt.Sprint(e.count))
	requests := dir + ".requests"
	if err := os.WriteFile(requests, nil, 0o600); err != nil {
		return outcome, err
	}
	var used atomic.Bool
	config := e.config
	config.Dir = dir
	settings := &config.Engine
	log, noted := logRequests(requests)
	settings.Noted = noted
	settings.Schedule, settings.Requested = schedule, func(number int, write bool) { used.Store(true); log(number, write) }
	defer func() { err = errors.Join(err, os.RemoveAll(dir), os.Remove(requests)) }()
	offered, err := e.launchForProgram(ctx, config)
	if err != nil {
		return outcome, err
	}
	defer func() { err = errors.Join(err, offered.stop()) }()
	environ := append(offered.commandEnviron(), faultsVariable+"="+schedule.String(), requestsVariable+"="+requests)
	outcome, err = e.execute(ctx, environ)
	if err != nil {
		return outcome, err
	}
	verdict := "passes"
	if outcome.Failure != "" {
		verdict = "FAILS"
	}
	fmt.Printf("%4d  %-6s  %s\n", e.count, verdict, cmp.Or(schedule.String(), "no faults"))
	if outcome.Failure != "" && used.Load() {
		timeline, err := offered.Do(ctx, verbs.Command{Verb: "timeline", Name: schedule.String()})
		if err != nil {
			return outcome, err
		}
		outcome.Output += timeline + "\n"
	}
	outcome.Writes, outcome.Traits, err = readRequests(requests)
	if err == nil && schedule != nil && outcome.Failure == "" && len(outcome.Writes) == 0 {
		err = errNoRequest
	}
	return outcome, err
}

// execute runs the command in the given environment.
func (e *explorer) execute(ctx context.Context, environ []string) (outcome explore.Outcome, err error) {
	limited := ctx
	if e.limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, e.limit)
		defer cancel()
	}
	cmd := exec.CommandContext(limited, e.command[0], e.command[1:]...) //nolint:gosec // the user has asked for this command
	cmd.Env = environ
	begin := time.Now()
	output, err := subprocess.RunGroup(cmd)
	outcome.Output = string(output)
	switch {
	case ctx.Err() != nil:
		return outcome, errors.New("interrupted")
	case cmd.ProcessState == nil:
		return outcome, fmt.Errorf("the command of --explore does not start: %w", err)
	case cmd.ProcessState.Success():
	case limited.Err() != nil:
		outcome.Failure = fmt.Sprintf("it has not ended within %v", e.limit.Round(time.Second))
	default:
		outcome.Failure = cmd.ProcessState.String()
	}
	if e.limit == 0 {
		e.limit = max(shortestLimit, slowdown*time.Since(begin))
	}
	return outcome, nil
}
