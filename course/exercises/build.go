package main

import (
	"encoding/json"
	"go/ast"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// solution returns a Go file with the functions of the exercise. If bodies is true, this is the reference solution, with
// the functions as they are in the package. Otherwise it is the stub from which a student starts.
func (e *exercise) solution(root string, bodies bool) (string, error) {
	files, err := readPackage(filepath.Join(root, e.pkg))
	if err != nil {
		return "", err
	}
	imports, inBodies, functions := map[string]bool{}, map[string]bool{}, ""
	for _, name := range e.functions {
		s, d, err := find(files, name)
		if err != nil {
			return "", err
		}
		f := d.(*ast.FuncDecl)
		s.importsOf(f.Type, imports)
		s.importsOf(f.Body, inBodies)
		body := "{\n\tpanic(\"not written yet\")\n}"
		if bodies {
			body = s.slice(f.Body.Pos(), f.Body.End())
		}
		functions += "\n" + s.signature(f) + " " + body + "\n"
	}
	if bodies {
		maps.Copy(imports, inBodies)
	}
	// The build tag hides the file from `go build ./...`.
	text := "//go:build exercise\n\npackage " + files[0].file.Name.Name + "\n"
	if len(imports) > 0 {
		text += "\nimport (\n\t" + strings.Join(slices.Sorted(maps.Keys(imports)), "\n\t") + "\n)\n"
	}
	if bodies {
		return text + functions, nil
	}
	maps.DeleteFunc(inBodies, func(line string, _ bool) bool { return imports[line] })
	if len(inBodies) > 0 {
		functions += "\n// The original also imports:\n//\n//\t" + strings.Join(slices.Sorted(maps.Keys(inBodies)), "\n//\t") + "\n"
	}
	uses, err := e.declarations(files)
	return text + functions + uses, err
}

// declarations returns a comment for the student. It contains existing declarations that help to write the solution.
func (e *exercise) declarations(files []source) (string, error) {
	text := "\n// These declarations of the package help you. They are copies; leave them in the comment.\n"
	for _, name := range e.uses {
		s, d, err := find(files, name)
		if err != nil {
			return "", err
		}
		text += "//\n"
		for line := range strings.Lines(s.declaration(d)) {
			text += strings.TrimRight("//\t"+line, "\t\n") + "\n"
		}
	}
	return text, nil
}

// buildError contains the messages of the compiler.
type buildError string

func (e buildError) Error() string { return string(e) }

// overlay prepares a build that uses the functions of a solution instead of those of the package. It writes the changed
// files to dir, and returns the path of the JSON file for the go command's flag -overlay.
func (e *exercise) overlay(root, dir, solution string) (string, error) {
	pkg := filepath.Join(root, e.pkg)
	sources, err := readPackage(pkg)
	if err != nil {
		return "", err
	}
	replace := map[string]string{filepath.Join(pkg, "exercise_solution.go"): solution}
	for _, s := range sources {
		changed := s.without(e.functions)
		if len(changed) == len(s.text) {
			continue
		}
		replace[s.path] = filepath.Join(dir, filepath.Base(s.path))
		if err := os.WriteFile(replace[s.path], changed, 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o600)
}

// build compiles the tests of a package with an overlay, and returns the path of the program, which is in dir. Without
// optimization, this takes less time.
func build(root, dir, overlay, pkg string) (program string, err error) {
	program = filepath.Join(dir, path.Base(pkg)+".test.exe")
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-gcflags=-N -l", "-ldflags=-s -w", "-tags=exercise", "-overlay="+overlay, "-o", program, "./"+pkg)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", buildError(out)
	}
	return program, nil
}
