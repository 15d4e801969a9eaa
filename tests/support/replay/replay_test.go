package replay

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The program of the test crashes with brokenSeed, if the run has the parts in brokenBy. With stuckSeed, it waits for a mutex forever.
const (
	brokenSeed = 1_000_000
	stuckSeed  = 2_000_001
	brokenBy   = "c2,s1,s3"
	crash      = `
		if plan.Seed == 1_000_000 && n == 3 && plan.Has(replay.Part{Kind: 'c', Number: 2}) && plan.Has(replay.Part{Kind: 's', Number: 1}) {
			go func() { panic("a bug") }()
			select {}
		}
		if plan.Seed == 2_000_001 {
			r.journal.mu.Lock()
			r.journal.endSteps()
		}`
)

// stepCall is the call in the simulation before which the crash is inserted.
const stepCall = "\tr.step()\n"

// findStepCall returns the path and the text of the file that contains stepCall.
func findStepCall(t *testing.T) (path, text string) {
	dir, err := filepath.Abs("../../simulation")
	succeed(t, err)
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	succeed(t, err)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		succeed(t, err)
		if strings.Contains(string(content), stepCall) {
			return path, string(content)
		}
	}
	t.Fatalf("no file in %s contains %q", dir, stepCall)
	return "", ""
}

func buildBroken(t *testing.T) *Program {
	source, text := findStepCall(t)
	broken := filepath.Join(t.TempDir(), filepath.Base(source))
	succeed(t, os.WriteFile(broken, []byte(strings.Replace(text, stepCall, crash+"\n"+stepCall, 1)), 0o600))
	p, err := Build(map[string]string{source: broken})
	succeed(t, err)
	t.Cleanup(func() { succeed(t, p.Close()) })
	return p
}

func TestReplay(t *testing.T) {
	longrun.Only(t)
	p := buildBroken(t)

	// The two runs compete for the processors, and only one of them records a page.
	t.Run("a seed determines every event", func(t *testing.T) {
		hashes := map[string]bool{}
		// Swarms, an operator in a panic, a calm run with --join, a day and a year.
		for _, seed := range []uint64{1, 2, 3, 15, 30, 197, 198} {
			dir := t.TempDir()
			options := []Options{
				{Long: true, Events: filepath.Join(dir, "1")},
				{Long: true, Events: filepath.Join(dir, "2"), Page: filepath.Join(dir, "page")},
			}
			events := make([]Events, len(options))
			var runs sync.WaitGroup
			for i, o := range options {
				runs.Go(func() {
					result, err := p.Run(t.Context(), Plan{Seed: seed}, o)
					if err == nil {
						events[i], err = ReadEvents(o.Events)
					}
					if err != nil || result.Failed {
						t.Errorf("%s: %v\n%s", result.Plan.Command(), err, result.Output)
					}
				})
			}
			if runs.Wait(); t.Failed() {
				return
			}
			if difference := events[0].Difference(events[1]); difference != "" {
				t.Fatalf("something other than seed %d determines its run; %s", seed, difference)
			}
			if len(events[0]) < 1000 || hashes[events[0].Hash()] {
				t.Fatalf("seed %d has only %d events, or the same ones as another seed", seed, len(events[0]))
			}
			hashes[events[0].Hash()] = true
		}
	})

	t.Run("a run that is stuck ends, and names the cause", func(t *testing.T) {
		result, err := p.Run(t.Context(), Plan{Seed: stuckSeed}, Options{})
		succeed(t, err)
		if !result.Crashed() || !strings.HasPrefix(result.Cause(), "virtual time stands still") || !strings.Contains(result.Output, "endSteps") ||
			strings.Contains(result.Output, "durable") {
			t.Errorf("got %s", result.Output)
		}
	})

	t.Run("a failure is found, made smaller, and recorded", func(t *testing.T) {
		failed, err := p.Search(t.Context(), brokenSeed, func(Result) bool { return false })
		succeed(t, err)
		if failed == nil || failed.Plan.Seed != brokenSeed || !failed.Crashed() || failed.Cause() != "panic: a bug" {
			t.Fatalf("the search has found %+v", failed)
		}
		o := Options{Events: filepath.Join(t.TempDir(), "events"), Page: filepath.Join(t.TempDir(), "page")}
		_, err = p.Run(t.Context(), failed.Plan, o)
		succeed(t, err)
		events, err := ReadEvents(o.Events)
		succeed(t, err)
		smallest, err := p.Shrink(t.Context(), *failed, events.Parts())
		succeed(t, err)
		if got := formatParts(smallest.Plan.Only); got != brokenBy {
			t.Errorf("the parts %s remain of %v, want %s", got, events.Parts(), brokenBy)
		}
		o.LastEvent = len(events)
		_, err = p.Run(t.Context(), failed.Plan, o)
		succeed(t, err)
		if page, err := os.ReadFile(o.Page); !strings.Contains(string(page), `"role":"leader"`) {
			t.Errorf("the page shows no leader: %v", err)
		}
	})
}

// TestStuck lets the process of the test stand for a run. It exceeds the short limit by its processor time, and the long one only in real time.
func TestStuck(t *testing.T) {
	for used := time.Duration(0); used <= time.Millisecond; {
		var err error
		if used, err = proctime.Of(os.Getpid()); err != nil {
			t.Skipf("only Linux tells the processor time of a running process: %v", err)
		}
	}
	for limit, want := range map[time.Duration]time.Duration{time.Millisecond: time.Millisecond / 20, time.Hour: 10 * time.Hour} {
		virtual.Test(t, func(t *testing.T) {
			begin, took := time.Now(), time.Duration(0)
			cancelIfStuck(t.Context(), func() { took = time.Since(begin) }, os.Getpid(), limit)
			if took != want {
				t.Errorf("with the limit %v, the run is ended after %v, want %v", limit, took, want)
			}
		})
	}
}

func TestParts(t *testing.T) {
	for _, text := range []string{"", "none", "c2", "c12,s1,s7"} {
		if parts, err := ParseParts(text); err != nil || formatParts(parts) != text {
			t.Errorf("%q becomes %v, %v", text, parts, err)
		}
	}
	for _, text := range []string{",", "s", "s0", "s-1", "x1", "7", "s1,", "s1 c2"} {
		if parts, err := ParseParts(text); err == nil {
			t.Errorf("%q becomes %v", text, parts)
		}
	}
}

func TestDifference(t *testing.T) {
	run := Events{"0.1 a", "0.2 b"}
	for want, other := range map[string]Events{
		"": run,
		"event 2 is the first that differs:\n  0.1 a\n- 0.2 b\n+ 0.2 c":               {"0.1 a", "0.2 c", "0.3 d"},
		"event 2 is the first that differs:\n  0.1 a\n- 0.2 b\n+ (the run has ended)": {"0.1 a"},
	} {
		if got := run.Difference(other); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestAnotherGoIsRefused(t *testing.T) {
	goroot := t.TempDir()
	succeed(t, update(filepath.Join(goroot, "src", edits[0].file), "package runtime\n"))
	if _, err := writeOverlay(goroot, t.TempDir()); err == nil || !strings.Contains(err.Error(), edits[0].file+" does not contain") {
		t.Errorf("got %v", err)
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
