// Command prove tests the tests: it breaks Upkeep on purpose, with one small edit at a time, and shows which tests
// fail.
//
//	go run ./tests/prove [-only REGEXP] [-markdown]
//	go run ./tests/prove -fit
//	go run ./tests/prove -only REGEXP -overlay DIR
//	go run ./tests/prove -simulation [-only REGEXP] [-every N] [-sample N [-seed N]]
//
// Each mutation replaces a piece of code in one package and names the tests that must fail. The change is made in an
// overlay of `go test`, so the source tree stays untouched. prove first runs the named tests on the original code,
// where they must pass, and then for each mutation until one of them fails. It tries a mutation on each processor.
//
// With -fit, it only checks that each mutation still fits: its code and its tests exist. This takes a second.
//
// With -simulation, it measures how many mutations the simulation catches without the other tests; see simulation.go.
// The simulation does not replace them: in a minute, it misses most changes that need a particular history of the
// members, a corrupt file, or a rare order of events.
//
// With -overlay, it runs no tests. It writes the overlay of one mutation to a directory and prints its path, for use with
// `go build -overlay` or `go test -overlay`.
//
// Tests are skipped if a program that they need is missing, such as spin or Wine. If no other test catches the mutation, it
// counts as not tested, which is a failure with -strict.
//
// The exit status is 1 if no test catches a mutation. It is 2 if a mutation does not apply because the source code has
// changed; the mutation must then be updated.
//
// Mutations quote the source code, so each one is a cost to those who change it, and their number is limited. They are
// the known bugs, faults of durability, identity, access and space, and one for each promise of the five parts in the
// README.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const maxMutations = 175

func main() {
	only := flag.String("only", "", "run only the mutations whose description matches this regular expression")
	fit := flag.Bool("fit", false, "only check that the mutations fit the source code")
	strict := flag.Bool("strict", false, "fail if a mutation is not tested because a program is missing")
	markdown := flag.Bool("markdown", false, "print the table as markdown")
	overlay := flag.String("overlay", "", "write the overlay of the one chosen mutation to this directory, print its path, and run nothing")
	simulation := flag.Bool("simulation", false, "run only the simulation, with the mutations of raft, storage and membership")
	every := flag.Int("every", 1, "run only every nth of the mutations, as a sample")
	size := flag.Int("sample", 0, "run only a random sample of this size, without the known bugs")
	seed := flag.Uint64("seed", 1, "the seed of -sample")
	flag.Parse()
	pattern, err := regexp.Compile(*only)
	if err != nil {
		fail(fmt.Errorf("-only: %w", err))
	}
	all := mutations()
	if *fit && len(all) > maxMutations {
		fail(fmt.Errorf("there are %d mutations, of at most %d; remove one that proves less", len(all), maxMutations))
	}
	chosen := slices.DeleteFunc(all, func(m mutation) bool {
		return !pattern.MatchString(m.name()) || *simulation && !m.isForSimulation()
	})
	if chosen = everyNth(chosen, *every); *size > 0 {
		chosen = sample(chosen, *size, *seed)
	}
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
	// Mutations that no longer fit are reported before the tests begin, which take long.
	if err := checkFit(p.root, chosen); err != nil {
		p.close()
		fail(err)
	}
	if *fit {
		p.close()
		fmt.Printf("%d mutations fit\n", len(chosen))
		return
	}
	p.simulation = *simulation
	counts, err := p.proveAll(chosen, *markdown)
	p.close()
	if err != nil {
		fail(err)
	}
	fmt.Printf("\n%d mutations, %d caught, %d survived, %d not tested\n", len(chosen), counts[caught], counts[survived], counts[notTested])
	if counts[survived] > 0 && !*simulation || counts[notTested] > 0 && *strict {
		os.Exit(1)
	}
}

func everyNth(all []mutation, every int) (chosen []mutation) {
	for i := 0; i < len(all); i += max(1, every) {
		chosen = append(chosen, all[i])
	}
	return chosen
}

// sample returns a random choice of n mutations. It omits the known bugs, because the simulation was tuned to them.
func sample(all []mutation, n int, seed uint64) []mutation {
	all = slices.DeleteFunc(all, func(m mutation) bool { return m.known != "" })
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(n, len(all))]
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "prove:", err)
	os.Exit(2)
}

type prover struct {
	root string // root directory of the module
	dir  string // temporary directory for overlays
	// simulation is set if the simulation runs instead of the tests that a mutation names.
	simulation bool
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
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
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
	var (
		next    atomic.Int64
		mu      sync.Mutex // guards counts, err and the output
		workers sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(all); i = int(next.Add(1)) - 1 {
				started := time.Now()
				tests, failure := p.try(i, all[i], overlays[i])
				mu.Lock()
				if result, by := tests.verdict(); failure == nil {
					counts[result]++
					fmt.Printf(row, all[i].name(), time.Since(started).Round(time.Second/10), by)
				} else {
					err = errors.Join(err, fmt.Errorf("%s: %w", all[i].what, failure))
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return counts, err
}

// mutatedFile returns the path of the changed copy of a source file, for mutation n.
func (p *prover) mutatedFile(n int) string { return filepath.Join(p.dir, fmt.Sprintf("%d.go", n)) }

// overlay writes the mutated file, and a JSON file for the flag -overlay of `go test`. It returns the path of the JSON
// file.
func (p *prover) overlay(n int, m mutation) (string, error) {
	source, mutated, err := m.apply(p.root)
	if err != nil {
		return "", err
	}
	broken := p.mutatedFile(n)
	if err := os.WriteFile(broken, []byte(mutated), 0o600); err != nil {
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
	if p.simulation {
		tests, err := simulate(nil, slices.MaxFunc(all, byBudget).budget())
		if err == nil && len(tests.failed) > 0 {
			err = fmt.Errorf("the simulation fails without any mutation; fix it first: %s", tests.failed[0])
		}
		return err
	}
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

// verdict returns what the tests have shown, and a text that names them.
func (o outcome) verdict() (verdict, string) {
	switch {
	case len(o.failed) > 0:
		return caught, strings.Join(o.failed, ", ")
	case len(o.skipped) > 0:
		return notTested, "not tested: skipped " + strings.Join(o.skipped, ", ")
	}
	return survived, "NOTHING"
}

// try runs the tests of mutation n, until one of them fails.
func (p *prover) try(n int, m mutation, overlay string) (outcome, error) {
	if p.simulation {
		source, _, err := m.apply(p.root)
		if err != nil {
			return outcome{}, err
		}
		return simulate(map[string]string{source: p.mutatedFile(n)}, m.budget())
	}
	var all outcome
	for _, s := range m.tests {
		one, err := p.run(overlay, s)
		if err != nil || len(one.failed) > 0 {
			return one, err
		}
		all.skipped = append(all.skipped, one.skipped...)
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
	// -v shows the skipped tests. Without symbols, linking takes a third less time.
	args := []string{"test", "-v", "-vet=off", "-ldflags=-s -w", "-count=1"}
	if overlay != "" {
		args = append(args, "-overlay", overlay, "-failfast", "-timeout=3m") // a mutation may cause a deadlock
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
