package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/subprocess"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/explore"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

var errNoRequest = errors.New("the command has passed without sending a request; if it caches results, turn that " +
	"off, as with go test -count=1")

// A run has failed if it takes slowdown times as long as the first one, and at least shortestLimit.
const slowdown, shortestLimit = 10, 30 * time.Second

// runOrThaw is a run of the search. If the first one seems to fail because no lease expires, it lets the clock run.
func (e *explorer) runOrThaw(ctx context.Context, schedule faults.Schedule) (explore.Outcome, error) {
	first := e.count == 0
	a := &activity{mayThaw: first && e.Virtual && !e.given["clock"]}
	outcome, err := e.run(ctx, schedule, a)
	if err == nil && outcome.Failure != "" && a.mayThaw && a.hasLeases() {
		e.progress.keep("The tests may be waiting for a lease to expire, while the clock is frozen. Trying --clock=1.")
		e.config.Engine.Speed, e.args = 1, append([]string{"--clock=1"}, e.args...)
		outcome, err = e.run(ctx, schedule, &activity{})
	}
	switch {
	case first && ctx.Err() != nil:
		fmt.Print(explore.Clip(outcome.Output))
	case err == nil && !first && outcome.Failure == "" && !outcome.HasRequests():
		err = errNoRequest
	}
	return outcome, err
}

// run runs the command once. It offers the command a new cluster, and adds its timeline to the output if the command
// has used it and fails.
func (e *explorer) run(ctx context.Context, schedule faults.Schedule, a *activity) (o explore.Outcome, err error) {
	e.count++
	config := e.config
	config.Dir = filepath.Join(config.Dir, fmt.Sprint(e.count))
	a.file = config.Dir + ".facts"
	if err := os.WriteFile(a.file, nil, 0o600); err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(config.Dir), os.Remove(a.file)) }()
	config.Engine.Schedule, config.Engine.Observed = schedule, a.observe
	offered, err := e.launchForProgram(ctx, config)
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, offered.stop()) }()
	environ := append(offered.commandEnviron(), faultsVariable+"="+schedule.String(), requestsVariable+"="+a.file)
	if o, err = e.execute(ctx, environ, a); err != nil {
		return o, err
	}
	end := time.Now()
	if o.Failure != "" && a.isUsed() {
		timeline, err := offered.Do(ctx, verbs.Command{Verb: "timeline", Name: schedule.String()})
		if err != nil {
			return o, err
		}
		o.Output += timeline + "\n"
	}
	o.Tests, err = explore.ReadTests(a.file, end)
	return o, err
}

// execute runs the command in the given environment.
func (e *explorer) execute(ctx context.Context, environ []string, a *activity) (o explore.Outcome, err error) {
	limited, end := context.WithCancelCause(ctx)
	var supervising sync.WaitGroup
	supervising.Go(func() { end(e.supervise(limited, a)) })
	cmd := exec.CommandContext(limited, e.command[0], e.command[1:]...) //nolint:gosec // the user has asked for it
	cmd.Env = environ
	begin := time.Now()
	output, err := subprocess.RunGroup(cmd)
	stopped := context.Cause(limited)
	end(nil)
	supervising.Wait()
	switch o.Output = string(output); {
	case ctx.Err() != nil:
		return o, errors.New("interrupted")
	case cmd.ProcessState == nil:
		return o, fmt.Errorf("the command of --explore does not start: %w", err)
	case cmd.ProcessState.Success():
		if e.limit == 0 {
			e.limit = max(shortestLimit, slowdown*time.Since(begin))
		}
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
func (e *explorer) supervise(ctx context.Context, a *activity) error {
	begin, reminder := time.Now(), firstReminder
	for routine.Sleep(ctx, 200*time.Millisecond) == nil {
		switch passed := time.Since(begin); {
		case e.limit > 0 && passed > e.limit:
			return fmt.Errorf("it has not ended within %v", e.limit.Round(time.Second))
		case a.mayThaw && a.awaitsExpiry(time.Now()):
			return errors.New("it waits for a lease to expire")
		case e.limit == 0 && passed > reminder:
			e.progress.keep(fmt.Sprintf("The first run has not ended after %v, and may hang. %s Ctrl-C shows its output.",
				reminder, a.lastRequest()))
			reminder *= 4
		}
	}
	return nil
}

// activity follows the requests of one run.
type activity struct {
	file    string // has the facts of all clusters
	mayThaw bool

	// mu describes only the cluster that the command was offered.
	mu struct {
		sync.Mutex
		used      bool
		lastWrite time.Time
		shortest  time.Duration // the shortest TTL of a lease, or 0
	}
}

func (a *activity) observe(f diagnosis.Fact) {
	explore.AppendFact(a.file, f)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.used = a.mu.used || f.Kind != diagnosis.Began
	if f.Kind == diagnosis.Written || f.Kind == diagnosis.Deleted || f.TTL > 0 && a.mu.shortest == 0 {
		a.mu.lastWrite = f.At
	}
	if ttl := time.Duration(f.TTL) * time.Second; ttl > 0 && (a.mu.shortest == 0 || ttl < a.mu.shortest) {
		a.mu.shortest = ttl
	}
}

func (a *activity) isUsed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.used
}

func (a *activity) hasLeases() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.shortest > 0
}

// awaitsExpiry reports whether no key has changed for clearly longer than the TTL of a lease.
func (a *activity) awaitsExpiry(now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.shortest > 0 && now.Sub(a.mu.lastWrite)-5*time.Second > a.mu.shortest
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
		return "It has sent no request; if it does not read ETCDCTL_ENDPOINTS, use --env or --base-port."
	}
	return fmt.Sprintf("Its last request was the %s, %v ago.", last.Text(), time.Since(last.At).Round(time.Second))
}
