package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// result is a property with its counterexample, which is empty if the property holds.
type result struct {
	property
	counterexample string
}

func (r result) String() string {
	if r.counterexample == "" {
		return "  ✓ " + r.promise + "\n"
	}
	return "  ✗ " + r.promise + "\n      " + strings.ReplaceAll(r.counterexample, "\n", "\n      ") + "\n"
}

// try tests each property of a solution, and calls the function report with each result as soon as it is known.
func (e *exercise) try(root, solution string, report func(result)) (results []result, err error) {
	dir, err := os.MkdirTemp("", "upkeep-exercise-*")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	overlay, err := e.overlay(root, dir, solution)
	if err != nil {
		return nil, err
	}
	programs := map[string]string{}
	for _, p := range e.properties {
		pkg := cmp.Or(p.pkg, e.pkg)
		if programs[pkg] == "" {
			if programs[pkg], err = build(root, dir, overlay, pkg); err != nil {
				return nil, err
			}
		}
		counterexample, err := e.check(root, programs[pkg], p)
		if err != nil {
			return nil, err
		}
		results = append(results, result{p, counterexample})
		report(results[len(results)-1])
	}
	return results, nil
}

// propertyTimeout is the timeout of each test. A wrong solution may never return.
const propertyTimeout = 60 * time.Second

// exampleLines limits the length of a counterexample.
const exampleLines = 12

// check runs the test of a property. program is a test program, as returned by build. If the test fails, counterexample
// describes the failure in a few lines.
func (e *exercise) check(root, program string, p property) (counterexample string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), propertyTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "-test.short", "-test.run", exactly(p.test))
	cmd.Dir = filepath.Join(root, cmp.Or(p.pkg, e.pkg))
	out, err := cmd.CombinedOutput()
	var failed *exec.ExitError
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Sprintf("The test did not end within %v. Look for an endless loop, or a lock that is not released.", propertyTimeout), nil
	case errors.As(err, &failed):
		lines := explain(firstMessage(string(out)), cmd.Dir)
		if len(lines) > exampleLines {
			lines = append(lines[:exampleLines], "…")
		}
		return strings.Join(lines, "\n"), nil
	}
	return "", err
}

// exactly returns the pattern for `go test -run` that selects one test or subtest.
func exactly(test string) string { return "^" + strings.ReplaceAll(test, "/", "$/^") + "$" }
