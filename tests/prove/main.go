// Command prove tests the tests: it breaks Upkeep on purpose, with one small edit at a time, and shows which tests
// fail.
//
//	go run ./tests/prove [-only REGEXP] [-markdown]
//	go run ./tests/prove -only REGEXP -overlay DIR
//
// Each mutation replaces a piece of one source file and names the tests that must fail. The change is made in an
// overlay of `go test`, so the source tree stays untouched. prove first runs the named tests on the original code,
// where they must pass, and then once for each mutation.
//
// With -overlay, it runs no tests. It writes the overlay of one mutation to a directory and prints its path, for use with
// `go build -overlay` or `go test -overlay`.
//
// Tests are skipped if a program that they need is missing, such as spin or Wine. If no other test catches the mutation, it
// counts as not tested.
//
// The exit status is 1 if no test catches a mutation. It is 2 if a mutation does not apply because the source code has
// changed; the mutation must then be updated.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// mutation is one way to break the product.
type mutation struct {
	what string
	file string
	// old must occur exactly once in file. It is replaced by mutated.
	old, mutated string
	tests        []suite
}

// suite selects those tests of a package whose full names match a regular expression.
type suite struct{ pkg, run string }

func main() {
	only := flag.String("only", "", "run only the mutations whose description matches this regular expression")
	markdown := flag.Bool("markdown", false, "print the table as markdown")
	overlay := flag.String("overlay", "", "write the overlay of the one chosen mutation to this directory, print its path, and run nothing")
	flag.Parse()
	pattern, err := regexp.Compile(*only)
	if err != nil {
		fail(fmt.Errorf("-only: %w", err))
	}
	chosen := slices.DeleteFunc(mutations(), func(m mutation) bool { return !pattern.MatchString(m.what) })
	if len(chosen) == 0 {
		fail(fmt.Errorf("-only %q matches no mutation", *only))
	}
	p, err := newProver()
	if err != nil {
		fail(err)
	}
	if *overlay != "" {
		if err := p.export(chosen, *overlay); err != nil {
			fail(err)
		}
		return
	}
	counts, err := p.proveAll(chosen, *markdown)
	p.close()
	if err != nil {
		fail(err)
	}
	fmt.Printf("\n%d mutations, %d caught, %d survived, %d not tested\n", len(chosen), counts[caught], counts[survived], counts[notTested])
	if counts[survived] > 0 {
		os.Exit(1)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "prove:", err)
	os.Exit(2)
}

type prover struct {
	root string // root directory of the module
	dir  string // temporary directory for overlays
}

func newProver() (*prover, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, err
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	if _, err := os.Stat(filepath.Join(root, "tests", "prove")); err != nil {
		return nil, errors.New("run this command inside the source tree of Upkeep")
	}
	dir, err := os.MkdirTemp("", "upkeep-prove-*")
	return &prover{root: root, dir: dir}, err
}

func (p *prover) close() { _ = os.RemoveAll(p.dir) }

// export writes the overlay of a single mutation to dir, and prints its path.
func (p *prover) export(chosen []mutation, dir string) error {
	p.close()
	p.dir = dir
	if len(chosen) != 1 {
		return fmt.Errorf("-only matches %d mutations, but -overlay needs exactly one", len(chosen))
	}
	path, err := p.overlay(0, chosen[0])
	if err == nil {
		fmt.Println(path)
	}
	return err
}

// verdict says what the tests have shown about a mutation.
type verdict int

const (
	caught verdict = iota
	survived
	// notTested means that the tests were skipped, because a program that they need is not installed.
	notTested
)

func (p *prover) proveAll(all []mutation, markdown bool) (counts map[verdict]int, err error) {
	counts = map[verdict]int{}
	// Mutations that no longer apply are reported before an hour of tests begins.
	overlays := make([]string, len(all))
	for i, m := range all {
		if overlays[i], err = p.overlay(i, m); err != nil {
			return nil, fmt.Errorf("%s: %w", m.what, err)
		}
	}
	if err := p.runUnmutated(all); err != nil {
		return nil, err
	}
	row, between := "%-100s  %-8s  %s\n", ""
	if markdown {
		row, between = "| %s | %s | %s |\n", "|---|---|---|\n"
	}
	fmt.Printf(row, "fault", "time", "caught by")
	fmt.Print(between)
	for i, m := range all {
		started := time.Now()
		tests, err := p.try(overlays[i], m.tests)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.what, err)
		}
		result, by := caught, strings.Join(tests.failed, ", ")
		switch {
		case len(tests.failed) > 0:
		case len(tests.skipped) > 0:
			result, by = notTested, "not tested: skipped "+strings.Join(tests.skipped, ", ")
		default:
			result, by = survived, "NOTHING"
		}
		counts[result]++
		fmt.Printf(row, m.what, time.Since(started).Round(time.Second/10), by)
	}
	return counts, nil
}

// overlay writes the mutated file, and a JSON file for the flag -overlay of `go test`. It returns the path of the JSON
// file.
func (p *prover) overlay(n int, m mutation) (string, error) {
	source := filepath.Join(p.root, filepath.FromSlash(m.file))
	original, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	if count := strings.Count(string(original), m.old); count != 1 {
		return "", fmt.Errorf("%s has the code to replace %d times, want once", m.file, count)
	}
	broken := filepath.Join(p.dir, fmt.Sprintf("%d.go", n))
	if err := os.WriteFile(broken, []byte(strings.Replace(string(original), m.old, m.mutated, 1)), 0o600); err != nil {
		return "", err
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": {source: broken}})
	if err != nil {
		return "", err
	}
	path := filepath.Join(p.dir, fmt.Sprintf("%d.json", n))
	return path, os.WriteFile(path, list, 0o600)
}

// runUnmutated runs every named test without a mutation. The tests of a package run together, because linking takes longer than most tests.
func (p *prover) runUnmutated(all []mutation) error {
	patterns := map[string][]string{}
	for _, m := range all {
		for _, s := range m.tests {
			patterns[s.pkg] = append(patterns[s.pkg], s.run)
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(patterns)) {
		tests, err := p.run("", suite{pkg, strings.Join(patterns[pkg], "|")})
		if err != nil {
			return err
		}
		if len(tests.failed) > 0 {
			return fmt.Errorf("%s fails without any mutation; fix it first", strings.Join(tests.failed, ", "))
		}
	}
	return nil
}

// outcome contains the names of tests as "package.Test".
type outcome struct{ failed, skipped []string }

// try runs the suites with a mutation.
func (p *prover) try(overlay string, tests []suite) (outcome, error) {
	var all outcome
	for _, s := range tests {
		one, err := p.run(overlay, s)
		if err != nil {
			return all, err
		}
		all.failed, all.skipped = append(all.failed, one.failed...), append(all.skipped, one.skipped...)
	}
	return all, nil
}

// endedTest matches failed and skipped tests. Subtests are indented and do not match.
var endedTest = regexp.MustCompile(`(?m)^--- (FAIL|SKIP): (\S+)`)

// run runs a suite. It returns an error if the code does not compile, because such a failure proves nothing.
func (p *prover) run(overlay string, s suite) (outcome, error) {
	tests, err := p.runOnce(overlay, s)
	if errors.Is(err, errBuild) { // try again, because another process may have emptied the build cache
		tests, err = p.runOnce(overlay, s)
	}
	return tests, err
}

var errBuild = errors.New("does not compile")

func (p *prover) runOnce(overlay string, s suite) (tests outcome, err error) {
	// The flags of `make test`, and -v to see skipped tests. Without symbols, linking takes a third less time.
	args := []string{"test", "-v", "-short", "-vet=off", "-ldflags=-s -w", "-count=1"}
	if overlay != "" {
		args = append(args, "-overlay", overlay, "-timeout=3m") // a mutation may cause a deadlock
	}
	cmd := exec.Command("go", append(args, "-run", "^("+s.run+")$", "./"+s.pkg)...)
	cmd.Dir = p.root
	cmd.Env = append(os.Environ(), "UPKEEP_TEST_OVERLAY="+overlay) // for tests that build programs themselves
	out, err := cmd.CombinedOutput()
	text := string(out)
	if strings.Contains(text, "[build failed]") || strings.Contains(text, "[setup failed]") {
		return tests, fmt.Errorf("%s %w:\n%s", s.pkg, errBuild, text)
	}
	if strings.Contains(text, "no tests to run") {
		return tests, fmt.Errorf("%s has no test that matches %q", s.pkg, s.run)
	}
	for _, match := range endedTest.FindAllStringSubmatch(text, -1) {
		names := &tests.failed
		if match[1] == "SKIP" {
			names = &tests.skipped
		}
		*names = append(*names, s.pkg+"."+match[2])
	}
	if err != nil && len(tests.failed) == 0 { // a panic or a deadlock has ended the process before it could print the name
		tests.failed = []string{fmt.Sprintf("%s.%s (ended early)", s.pkg, s.run)}
	}
	return tests, nil
}
