package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local/explore"
	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

var errNoRequest = errors.New("the command has passed without sending a request; if it caches results, turn that " +
	"off, as with go test -count=1")

// factsSuffix turns the name of the directory of a run into that of its file of facts.
const factsSuffix = ".facts"

// runForSearch is a run of the search.
func (e *explorer) runForSearch(ctx context.Context, at explore.Attempt) (explore.Outcome, error) {
	first := e.count == 0
	outcome, err := e.run(ctx, at)
	switch {
	case first && ctx.Err() != nil:
		fmt.Print(explore.Clip(outcome.Output))
	case err == nil && !first && len(outcome.Cases) == 0 && outcome.Failure == "" && !outcome.HasRequests():
		err = errNoRequest
	}
	return outcome, err
}

// run runs the command. If the first run fails before any test has begun, the additions of the runner may be the cause.
// The command then runs as it is.
func (e *explorer) run(ctx context.Context, at explore.Attempt) (explore.Outcome, error) {
	first := e.count == 0
	o, err := e.runAtFreePort(ctx, at)
	_, isWhole := e.runner.(explore.Whole)
	if err == nil && first && !isWhole && o.Failure != "" && len(o.Cases) == 0 && !o.HasRequests() {
		e.runner = explore.Whole(e.command)
		return e.runAtFreePort(ctx, at)
	}
	return o, err
}

// runAtFreePort starts over if the command's own etcd has taken the usual port, because the offered cluster may have
// answered in its place until then.
func (e *explorer) runAtFreePort(ctx context.Context, at explore.Attempt) (explore.Outcome, error) {
	served := e.usual.isOpen()
	o, err := e.runOnce(ctx, at)
	if err == nil && served && !e.usual.isOpen() {
		return e.runOnce(ctx, at)
	}
	if served && e.count == 1 && o.Failure != "" && !o.HasRequests() && strings.Contains(o.Output, "2379") {
		e.progress.warn("if the command needs port 2379 for a server of its own, add --base-port=0")
	}
	return o, err
}

// runOnce offers the command a new cluster, and adds its timeline to the output if the command has used it and fails.
func (e *explorer) runOnce(ctx context.Context, at explore.Attempt) (o explore.Outcome, err error) {
	e.count++
	config := e.config
	config.Dir = filepath.Join(config.Dir, fmt.Sprint(e.count))
	a := &activity{file: config.Dir + factsSuffix}
	if err := errors.Join(os.Mkdir(config.Dir, 0o700), os.WriteFile(a.file, nil, 0o600)); err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(config.Dir), os.Remove(a.file)) }()
	config.Engine.Schedule, config.Engine.Observed = at.Schedule, a.observe
	config.Engine.Listen = e.usual.extend(config.Listen)
	offered, err := e.launchForProgram(ctx, config)
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, offered.stop()) }()
	own := []string{faultsVariable + "=" + at.Schedule.String(), requestsVariable + "=" + a.file}
	path, err := e.offerEtcd(append(own, controlVariable+"="+offered.url))
	if err != nil {
		return o, err
	}
	defer e.showRefusals()
	if o, err = e.execute(ctx, at, slices.Concat(offered.commandEnviron(), own, path), a); err != nil {
		return o, err
	}
	end := time.Now()
	if o.Failure != "" && a.used.Load() {
		timeline, err := offered.Do(ctx, verbs.Command{Verb: "timeline", Name: at.Schedule.String()})
		if err != nil {
			return o, err
		}
		o.Output += timeline + "\n"
	}
	o.Tests, err = explore.ReadTests(a.file, end)
	return o, err
}

// execute runs the command in the given environment.
func (e *explorer) execute(
	ctx context.Context, at explore.Attempt, environ []string, a *activity,
) (o explore.Outcome, err error) {
	words, more, err := e.runner.Prepare(at)
	if err != nil {
		return o, err
	}
	limited, end := context.WithCancelCause(ctx)
	var supervising sync.WaitGroup
	supervising.Go(func() { end(e.supervise(limited, at.Limit, a)) })
	cmd := exec.CommandContext(limited, words[0], words[1:]...) //nolint:gosec // the user has asked for it
	cmd.Env = append(environ, more...)
	begin := time.Now()
	output, err := subprocess.RunGroup(cmd)
	stopped := context.Cause(limited)
	end(nil)
	supervising.Wait()
	o.Output, o.Took = string(output), time.Since(begin)
	if err := e.runner.Read(&o); err != nil {
		return o, err
	}
	switch {
	case ctx.Err() != nil:
		return o, errors.New("interrupted")
	case cmd.ProcessState == nil:
		return o, fmt.Errorf("the command of --explore does not start: %w", err)
	case cmd.ProcessState.Success() && o.Crashed:
		o.Failure = "it has ended in the middle of a test"
	case cmd.ProcessState.Success():
	case stopped != nil:
		o.Failure = stopped.Error()
	default:
		o.Failure = cmd.ProcessState.String()
	}
	return o, nil
}

// firstReminder is the time after which the user hears of a run without a limit. Each further interval is longer.
const firstReminder = 15 * time.Second

// supervise returns the reason to end the running command, or nil when ctx has ended.
func (e *explorer) supervise(ctx context.Context, limit time.Duration, a *activity) error {
	begin, reminder := time.Now(), firstReminder
	for routine.Sleep(ctx, 200*time.Millisecond) == nil {
		switch passed := time.Since(begin); {
		case limit > 0 && passed > limit:
			return fmt.Errorf("it has not ended within %v", limit.Round(time.Second))
		case limit == 0 && passed > reminder:
			e.progress.keep(fmt.Sprintf("The first run has not ended after %v, and may hang. %s Ctrl-C shows its output.",
				reminder, a.lastRequest()))
			reminder *= 4
		}
	}
	return nil
}

// activity follows the requests of one run.
type activity struct {
	file string // has the facts of all clusters
	// used is set if the command has used the cluster that it was offered.
	used atomic.Bool
}

func (a *activity) observe(f diagnosis.Fact) {
	explore.AppendFact(a.file, f)
	if f.Kind != diagnosis.Began {
		a.used.Store(true)
	}
}

// lastRequest returns a sentence about the last request of the command.
func (a *activity) lastRequest() string {
	var last diagnosis.Fact
	tests, _ := explore.ReadTests(a.file, time.Now()) // the end of the run reports an error
	for _, t := range tests {
		for _, f := range t {
			if f.Kind == diagnosis.Call && f.At.After(last.At) {
				last = f
			}
		}
	}
	if last.Kind == "" {
		return "It has sent no request, so it is still starting, or needs --env or --base-port."
	}
	return fmt.Sprintf("Its last request was the %s, %v ago.", last.Text(), time.Since(last.At).Round(time.Second))
}
