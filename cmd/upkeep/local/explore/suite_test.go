package explore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fakeSuite is a command in virtual time, whose tests are named after their behavior.
type fakeSuite struct{ attempts []Attempt }

func (s *fakeSuite) run(ctx context.Context, a Attempt) (o Outcome, err error) {
	s.attempts = append(s.attempts, a)
	facts := traffic()
	for _, test := range []struct {
		name, requests string
		took           time.Duration
		fails          bool
	}{
		{"silent", "", time.Second, false},
		{"long", "watch:a put:a put:b put:c put:d put:e", 20 * time.Second, false},
		{"short", "watch:a put:a", 3 * time.Second, a.Schedule.String() == "put:a:gap"},
		{"failing", "put:a", time.Second, true},
		{"dependent", "get:a", time.Second, a.Test != ""},
	} {
		if a.Test != "" && a.Test != test.name {
			continue
		}
		c := Case{ID: test.name, Begin: time.Now(), Failed: test.fails, Assertion: []string{"got 1, want 2"}}
		if err := routine.Sleep(ctx, test.took); err != nil {
			return o, err
		}
		for _, f := range append(traffic(strings.Fields(test.requests)...)[1:], retried(a.Schedule)...) {
			f.At = c.Begin.Add(time.Millisecond)
			facts = append(facts, f)
		}
		if c.End = time.Now(); c.Failed {
			o.Failure, facts = "exit status 1", append(facts, canceled("a"))
		}
		o.Cases = append(o.Cases, c)
	}
	o.Tests = []diagnosis.Test{append(facts, diagnosis.Fact{Kind: diagnosis.Struck, At: time.Now()})}
	return o, nil
}

func TestTestByTest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var suite fakeSuite
		begin := time.Now()
		r, err := Search{Faults: faults.Schedulable, Run: suite.run}.Do(t.Context())
		if took := time.Since(begin); err != nil || took != 20*26*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
		needless := func(a Attempt) bool { return slices.Contains([]string{"", "silent", "failing"}, a.Test) }
		if slices.ContainsFunc(suite.attempts[1:], needless) || r.Trials[0].Where() != "put:a:gap in short" {
			t.Error(suite.attempts)
		}
		for _, want := range []string{
			"put of a in short", "| got 1, want 2", "failing fails without faults", "dependent fails when it runs alone",
			"gap 1/2", "limit of 8m40s",
		} {
			if report := r.Report(Trial.Where); !strings.Contains(report, want) {
				t.Errorf("no %q in\n%s", want, report)
			}
		}
	})
}

// TestRandomKeysAreNotNew checks that a search does not run each test alone, only because its watcher has a random key.
func TestRandomKeysAreNotNew(t *testing.T) {
	keys, plainRuns := 1000, 0
	run := func(_ context.Context, a Attempt) (o Outcome, _ error) {
		if a.Schedule == nil {
			plainRuns++
		}
		facts := traffic()
		for i := range 20 {
			at := time.Unix(int64(10*i), 0)
			if keys++; a.Test == "" || a.Test == fmt.Sprint(i) {
				o.Cases = append(o.Cases, Case{ID: fmt.Sprint(i), Begin: at, End: at.Add(time.Second)})
				for _, f := range traffic(fmt.Sprint("watch:a/", keys), fmt.Sprint("put:a/", keys))[1:] {
					f.At = at
					facts = append(facts, f)
				}
			}
		}
		o.Tests = passing(facts, retried(a.Schedule)...).Tests
		return o, nil
	}
	if _, err := (Search{Runs: 3, Faults: []string{"gap"}, Run: run}).Do(t.Context()); err != nil || plainRuns > 1+3 {
		t.Errorf("%d runs without faults: %v", plainRuns, err)
	}
}

func TestInterruptedSearch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for seconds, want := range map[time.Duration]string{33: "could not be confirmed", 60: "finding 1"} {
			ctx, interrupt := context.WithCancel(t.Context())
			time.AfterFunc(seconds*time.Second, interrupt)
			r, err := Search{Faults: faults.Schedulable, Run: new(fakeSuite).run}.Do(ctx)
			if report := r.Report(Trial.Where); !errors.Is(err, context.Canceled) || !strings.Contains(report, want) {
				t.Errorf("%v; want %q in\n%s", err, want, report)
			}
		}
	})
}

// TestLastFailureIsConfirmed checks that a failure just before the time limit still gets its verdict.
func TestLastFailureIsConfirmed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var suite fakeSuite
		begin, delayed := time.Now(), false
		run := func(ctx context.Context, a Attempt) (Outcome, error) {
			o, err := suite.run(ctx, a)
			if a.Schedule != nil && !delayed {
				delayed = true
				time.Sleep(time.Until(begin.Add(20*26*time.Second - time.Second)))
			}
			return o, err
		}
		r, err := Search{Faults: faults.Schedulable, Run: run}.Do(t.Context())
		if err != nil || !r.TimedOut || len(r.Trials) != 1 || len(r.Findings) != 1 {
			t.Errorf("%v; want one trial, which is a finding, in\n%s", err, r.Report(Trial.Where))
		}
	})
}

func TestCommandForOneGoTest(t *testing.T) {
	for command, want := range map[string]string{
		"go test":                            "go test %s",
		"go test -tags a -v ./x ./y -p 1":    "go test -tags a -v a.b/x -p 1 %s",
		"env A=1 go test ./... -args -z 1 q": "env A=1 go test a.b/x %s -args -z 1 q",
		"go test -run=T/sub -own 3s":         "go test -run=T/sub -own 3s %s/sub",
		"go test -ldflags -s ./...":          "go test -ldflags -s a.b/x %s",
		"go test -run A/x|B/y|(A|/)/[|]":     "go test -run A/x|B/y|(A|/)/[|] %s/x|^TestA$/[|]",
	} {
		words, _, err := RunnerOf(strings.Fields(command), "").Prepare(Attempt{Test: "a.b/x.TestA"})
		words = slices.DeleteFunc(words, func(word string) bool { return strings.HasPrefix(word, "-o=") })
		want = fmt.Sprintf(want, "-json -count=1 -failfast=false -vet=off -run=^TestA$")
		if got := strings.Join(words, " "); err != nil || got != want {
			t.Errorf("%s: %s, %v", command, got, err)
		}
	}
}

// TestChoiceOfTestIsOverridden explores a command that always runs all its tests.
func TestChoiceOfTestIsOverridden(t *testing.T) {
	r, err := Search{Runs: 1, Faults: []string{"unavailable"}, Run: scheduled(func(s faults.Schedule) Outcome {
		o := passing(traffic("put:a"), retried(s)...)
		o.Cases = []Case{{ID: "a"}, {ID: "b"}}
		return o
	})}.Do(t.Context())
	if report := r.Report(nil); err != nil || r.Trials[0].Test != "" || !strings.Contains(report, "the whole command") {
		t.Errorf("%v\n%s", err, report)
	}
}
