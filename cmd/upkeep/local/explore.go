package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local/explore"
	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// A test command usually starts its clusters itself. They inherit these environment variables from --explore.
const (
	// faultsVariable contains the schedule of faults.
	faultsVariable = "UPKEEP_FAULTS"
	// requestsVariable names a file to which the clusters add the facts about their traffic.
	requestsVariable = "UPKEEP_EXPLORE_REQUESTS"
)

// followExplorer applies the environment variables of --explore to the settings of a cluster.
func followExplorer(s *engine.Settings) (err error) {
	if s.Schedule, err = faults.ParseSchedule(os.Getenv(faultsVariable)); err != nil {
		return fmt.Errorf("%s: %w", faultsVariable, err)
	}
	if path := os.Getenv(requestsVariable); path != "" {
		s.Observed = func(f diagnosis.Fact) { explore.AppendFact(path, f) }
	}
	return nil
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

// explorer runs the command of --explore.
type explorer struct {
	*workspace
	progress progress
	runner   explore.Runner
	// tools is a directory for programs. That of the cluster may be in a file system that cannot run any.
	tools  string
	count  int
	warned map[string]bool
}

// runExplorer searches for faults under which the command fails. If the environment has a schedule, it runs only that.
func (o *options) runExplorer(ctx context.Context) error {
	return o.withWorkspace(ctx, os.Stderr, func(w *workspace) error {
		tools, remove, err := tempDir()
		if err != nil {
			return err
		}
		w.atEnd(remove)
		e := &explorer{workspace: w, progress: newProgress(), tools: absolute(tools), warned: map[string]bool{}}
		e.runner = explore.RunnerOf(o.command, e.tools)
		e.openUsualPort()
		if schedule := w.config.Engine.Schedule; schedule != nil {
			return e.repeat(ctx, schedule)
		}
		return e.search(ctx)
	})
}

func (e *explorer) search(ctx context.Context) error {
	// An early attempt finds a wrong path, and replaces the report of an earlier search.
	if err := e.writeJUnit(explore.Result{}, errors.New("it has not ended")); err != nil {
		return err
	}
	e.progress.show("Running the command without faults.")
	result, err := explore.Search{
		Runs: e.runs, Seed: e.seed, Faults: e.faults, Strict: e.given["faults"],
		Run: e.runForSearch, Progress: e.progress.tried,
	}.Do(ctx)
	e.progress.erase()
	if len(result.Trials) > 0 {
		fmt.Printf("\n%s\n", result.Report(e.commandToRepeat))
	}
	err = errors.Join(err, e.writeJUnit(result, err))
	if len(result.Findings) > 0 {
		first := result.Findings[0]
		return errors.Join(err, fmt.Errorf("the command fails with the faults %s (%s)\nto repeat a finding on etcd, "+
			"also set %s to the path of etcd", first.Schedule, cmp.Or(first.Failure, "by its traffic"), etcdVariable))
	}
	if err == nil {
		fmt.Println(result.Summary(e.seed))
	}
	return err
}

func (e *explorer) commandToRepeat(t explore.Trial) string {
	variables := faultsVariable + "=" + cmdline.ShellWord(t.Schedule.String())
	if t.Test != "" {
		variables += " " + explore.TestVariable + "=" + cmdline.ShellWord(t.Test)
	}
	return variables + " " + helptext.Upkeep() + " local " + shellWords(e.args)
}

func (e *explorer) writeJUnit(result explore.Result, ended error) error {
	if e.junit == "" {
		return nil
	}
	text, err := result.JUnit(e.commandToRepeat, ended)
	if err = cmp.Or(err, os.WriteFile(e.junit, text, 0o644)); err != nil { //nolint:gosec // CI has to read it
		return fmt.Errorf("--junit: %w", err)
	}
	return nil
}

// repeat runs the command once, and prints its whole output.
func (e *explorer) repeat(ctx context.Context, schedule faults.Schedule) error {
	outcome, err := e.run(ctx, explore.Attempt{Test: os.Getenv(explore.TestVariable), Schedule: schedule})
	if fmt.Print(outcome.Output); err != nil {
		return err
	}
	if !outcome.HasRequests() && outcome.Failure == "" {
		e.progress.warn(errNoRequest.Error())
	} else if !outcome.Struck() {
		e.progress.warn(fmt.Sprintf("no request has suffered a fault of %s=%s", faultsVariable, schedule))
	}
	if causes := outcome.Causes(); len(causes) > 0 && (outcome.Failure != "" || causes[0].Rule.Sure()) {
		outcome.Failure = strings.TrimPrefix(outcome.Failure+"; "+causes[0].Text, "; ")
	}
	if cause, neglects := outcome.Neglect(); neglects {
		outcome.Failure = cause.Text
	}
	if outcome.Failure != "" {
		return fmt.Errorf("the command fails with %s=%s (%s)", faultsVariable, schedule, outcome.Failure)
	}
	return nil
}
