package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// mutation is one way to break the product.
type mutation struct {
	what string
	// known names the real bug that has the same effect, if there is one: an issue of etcd, or our commit that repairs it.
	known string
	// excuse is set if the simulation need not catch the mutation, although it is in the core.
	excuse excuse
	// pkg is the folder of the package. A mutation names no file, so that files can be renamed.
	pkg string
	// old must occur exactly once in the package, apart from its tests. It is replaced by mutated.
	old, mutated string
	// also contains further pairs of old and mutated code in the same file, for a fault that has several guards.
	also  [][2]string
	tests []suite
}

// suite selects those tests of a package whose full names match a regular expression.
type suite struct{ pkg, run string }

func mutations() []mutation {
	return slices.Concat(
		knownMutations(), durabilityMutations(), identityMutations(), accessMutations(), spaceMutations(),
		partMutations(), undoMutations(),
	)
}

// name returns the description, and the known bug in parentheses.
func (m mutation) name() string {
	if m.known == "" {
		return m.what
	}
	return m.what + " (known bug: " + m.known + ")"
}

// apply returns the path of the file that the mutation changes, and the mutated text of this file.
func (m mutation) apply(root string) (path, text string, err error) {
	files, err := readPackage(root, m.pkg)
	if err != nil {
		return "", "", err
	}
	count := 0
	for name, content := range files {
		if !strings.HasSuffix(name, "_test.go") && strings.Contains(content, m.old) {
			count += strings.Count(content, m.old)
			path = name
		}
	}
	if count != 1 {
		return "", "", fmt.Errorf("%s has the code to replace %d times, want once:\n%s", m.pkg, count, m.old)
	}
	text = strings.Replace(files[path], m.old, m.mutated, 1)
	for _, edit := range m.also {
		if count := strings.Count(text, edit[0]); count != 1 {
			return "", "", fmt.Errorf("%s has the code to replace %d times, want once:\n%s", path, count, edit[0])
		}
		text = strings.Replace(text, edit[0], edit[1], 1)
	}
	return path, text, nil
}

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(`)

// check returns an error if the suite selects no test.
func (s suite) check(root string) error {
	selected, err := regexp.Compile("^(" + s.run + ")$")
	if err != nil {
		return err
	}
	files, err := readPackage(root, s.pkg)
	if err != nil {
		return err
	}
	for _, content := range files {
		for _, found := range testFunction.FindAllStringSubmatch(content, -1) {
			if selected.MatchString(found[1]) {
				return nil
			}
		}
	}
	return fmt.Errorf("%s has no test that matches %q", s.pkg, s.run)
}

// checkFit returns an error that names each mutation whose code or tests do not exist.
func checkFit(root string, all []mutation) error {
	var misfits []error
	for _, m := range all {
		_, _, err := m.apply(root)
		for _, s := range m.tests {
			err = errors.Join(err, s.check(root))
		}
		if err != nil {
			misfits = append(misfits, fmt.Errorf("adapt the mutation %q in tests/prove: %w", m.what, err))
		}
	}
	return errors.Join(misfits...)
}

// readPackage returns the text of each Go file in the folder pkg, by its path.
func readPackage(root, pkg string) (map[string]string, error) {
	paths, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(pkg), "*.go"))
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files[path] = string(text)
	}
	return files, nil
}
