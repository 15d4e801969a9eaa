package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/overload"
)

// overload runs the scenarios of tests/support/overload once for each server, each on a new cluster, and shows both
// outcomes in one table.
func (b *bench) overload(ctx context.Context) error {
	size := overload.Full
	size.Keys = int(int64(size.Keys) * b.memberBytes / size.MemoryBytes)
	size.MemoryBytes, size.Duration = b.memberBytes, b.duration
	table := [][]string{{
		b.servers[0].name + " · " + b.servers[1].name, "members that died", "elections", "faults", "peak memory of a member MiB",
		"small puts p99 ms", "large reads MB/s", "took s",
	}}
	for _, s := range overload.Scenarios() {
		if !b.scenarios.MatchString(s.Name) {
			continue
		}
		line := make([]string, len(table[0]))
		line[0] = s.Name
		for i, server := range b.servers {
			o, err := b.runScenario(ctx, server, s, size)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", server.name, s.Name, err)
			}
			for column, cell := range []string{
				fmt.Sprint(len(o.Dead)), fmt.Sprint(o.Elections), fmt.Sprint(len(o.Faults)), fmt.Sprint(o.PeakBytes >> 20),
				number(float64(o.Puts.Quantile(0.99).Microseconds()) / 1000), number(o.ReadRate() / 1e6), number(o.Took.Seconds()),
			} {
				if i > 0 {
					cell = " · " + cell
				}
				line[1+column] += cell
			}
			if b.verbose {
				fmt.Fprintf(os.Stderr, "%s: %s: %v\n", server.name, s.Name, o)
			}
		}
		table = append(table, line)
	}
	b.note("%s", strings.TrimSpace(renderMarkdown(table)))
	return nil
}

func (b *bench) runScenario(
	ctx context.Context, server contender, s overload.Scenario, size overload.Size,
) (o *overload.Outcome, err error) {
	program, err := filepath.Abs(server.command[0])
	if err != nil {
		return nil, err
	}
	command := normalPriority(ctx, program, server.command[1:]...).Args
	// Package tests/proc needs a testing.TB, which testing.Benchmark provides outside a test. Benchmark calls the
	// function only once if one call takes at least a second.
	testing.Benchmark(func(t *testing.B) {
		t.Setenv("TMPDIR", b.dir)
		o = overload.Start(stage{t}, command, size).Run(stage{t}, s)
	})
	if o == nil {
		return nil, fmt.Errorf("the scenario could not be run")
	}
	return o, ctx.Err()
}

// stage replaces the methods of testing.B that print log lines, because they panic outside a test.
type stage struct{ *testing.B }

func (s stage) Log(args ...any) { fmt.Fprintln(os.Stderr, args...) }

func (s stage) Logf(format string, args ...any) { s.Log(fmt.Sprintf(format, args...)) }

func (s stage) Errorf(format string, args ...any) { s.Logf(format, args...); s.Fail() }

func (s stage) Fatal(args ...any) { s.Log(args...); s.FailNow() }

func (s stage) Fatalf(format string, args ...any) { s.Logf(format, args...); s.FailNow() }

func (s stage) Skipf(format string, args ...any) { s.Logf(format, args...); s.SkipNow() }

// scenarioFlag returns a function that parses a regular expression.
func scenarioFlag(into **regexp.Regexp) func(string) error {
	return func(text string) (err error) {
		*into, err = regexp.Compile(text)
		return err
	}
}
