package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Running all mutations takes an hour, so `make test` only checks that each of them still applies to the source code.
func TestMutationsFit(t *testing.T) {
	all := mutations()
	if len(all) == 0 {
		t.Fatal("there are no mutations")
	}
	for _, m := range all {
		text, err := os.ReadFile(filepath.Join("..", "..", m.file))
		if err != nil {
			t.Errorf("%s: %v; find this mutation in tests/prove by its description, and correct its field file", m.what, err)
			continue
		}
		if _, err := m.apply(string(text)); err != nil {
			t.Errorf("%s: %v; find this mutation in tests/prove by its description, and adapt its fields old and mutated "+
				"to the code in %s", m.what, err, m.file)
		}
	}
	t.Logf("%d mutations", len(all))
}

// Every mutation must be caught by a test that `make test` runs without ALL=1. Mutations of files for Windows are
// exempt.
func TestMutationsAreCaughtWithoutAll(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^ONLY_WITH_ALL := (.*)\$\$$`).FindSubmatch(makefile)
	if line == nil {
		t.Fatal("the Makefile does not define ONLY_WITH_ALL")
	}
	leftOut := regexp.MustCompile(string(line[1]) + "$")
	runs := func(s suite) bool {
		exception := strings.Contains(string(makefile), "\nEVEN_WITHOUT_ALL := ./"+s.pkg+"\n")
		return (exception || !leftOut.MatchString("/"+s.pkg)) && runsInShort(t, s)
	}
	for _, m := range mutations() {
		if strings.HasSuffix(m.file, "_windows.go") {
			continue
		}
		if !slices.ContainsFunc(m.tests, runs) {
			t.Errorf("%s: no test that catches it runs in `make test` without ALL=1", m.what)
		}
	}
}

// runsInShort reports whether a suite contains tests and `go test -short` runs all of them.
func runsInShort(t *testing.T, s suite) bool {
	names := regexp.MustCompile("^(" + s.run + ")$")
	skipped := skippedInShort(t, s.pkg)
	chosen := slices.DeleteFunc(slices.Collect(maps.Keys(skipped)), func(name string) bool { return !names.MatchString(name) })
	return len(chosen) > 0 && !slices.ContainsFunc(chosen, func(name string) bool { return skipped[name] })
}

// skippedInShort returns all tests of a package by name, and whether `go test -short` skips them.
func skippedInShort(t *testing.T, pkg string) map[string]bool {
	files, err := filepath.Glob(filepath.Join("..", "..", filepath.FromSlash(pkg), "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	skipped := map[string]bool{}
	for _, path := range files {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || !strings.HasPrefix(f.Name.Name, "Test") && !strings.HasPrefix(f.Name.Name, "Fuzz") {
				continue
			}
			skipped[f.Name.Name] = false
			ast.Inspect(f, func(n ast.Node) bool {
				if branch, ok := n.(*ast.IfStmt); ok && calls(branch.Cond, "Short") && calls(branch.Body, "Skip") {
					skipped[f.Name.Name] = true
				}
				return true
			})
		}
	}
	return skipped
}

// calls reports whether the code calls a method, or a function of another package, with that name.
func calls(code ast.Node, name string) (found bool) {
	ast.Inspect(code, func(n ast.Node) bool {
		s, ok := n.(*ast.SelectorExpr)
		found = found || ok && s.Sel.Name == name
		return !found
	})
	return found
}
