// Command exercises lets a student reimplement ten mechanisms of Upkeep, and tests the result with Upkeep's own tests.
//
//	go run ./course/exercises                  lists the exercises
//	go run ./course/exercises 3                begins exercise 3; after that, tests the solution
//	go run ./course/exercises -hint 1 3        prints a hint
//	go run ./course/exercises -break term 5    removes a safety check, and prints the resulting impossible history
//
// `make exercise` does the same. The texts are in docs/exercises. The student's files are in the directory exercises,
// which git and Go ignore.
//
// Nothing is copied by hand: the stubs, the declarations that help, and the reference solutions are all made from the
// code. An overlay replaces the functions of the package, so the source tree does not change.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

func main() {
	hint := flag.Int("hint", 0, "print this hint of the exercise")
	fault := flag.String("break", "", "run a build without this check: "+strings.Join(faultNames(), ", "))
	flag.Parse()
	if err := run(flag.Arg(0), *hint, *fault); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(number string, hint int, fault string) error {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return err
	}
	w := workshop{root: filepath.Dir(strings.TrimSpace(string(out)))}
	if _, err := os.Stat(filepath.Join(w.root, "docs", "exercises")); err != nil {
		return errors.New("the exercises need the source tree of Upkeep: clone the repository, and run `make exercise` in it")
	}
	all := exercises()
	if number == "" {
		return w.list(all)
	}
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 || n > len(all) {
		return fmt.Errorf("there is no exercise %q; choose a number from 1 to %d", number, len(all))
	}
	e := &all[n-1]
	switch {
	case fault != "":
		return w.breakIt(e, n, fault)
	case hint != 0:
		return w.hint(e, n, hint)
	}
	if _, err := os.Stat(w.path(e, "solution.go")); errors.Is(err, fs.ErrNotExist) {
		return w.begin(e, n)
	}
	return w.grade(e)
}

// workshop is a source tree with the files of a student.
type workshop struct{ root string }

// path returns the path of a student's file.
func (w *workshop) path(e *exercise, name string) string {
	return filepath.Join(w.root, "exercises", e.name, name)
}

// shown shortens a path for messages: it returns the path relative to the source tree.
func (w *workshop) shown(path string) string {
	if rel, err := filepath.Rel(w.root, path); err == nil {
		return rel
	}
	return path
}

func (w *workshop) list(all []exercise) error {
	for i := range all {
		t, err := w.text(&all[i])
		if err != nil {
			return err
		}
		fmt.Printf("%3d  %-45s  %s\n", i+1, t.title, w.state(&all[i]))
	}
	fmt.Println("\nBegin or continue with `make exercise N=1`.")
	return nil
}

// state describes a student's progress in a few words.
func (w *workshop) state(e *exercise) string {
	if _, err := os.Stat(w.path(e, "solution.go")); err != nil {
		return "-"
	}
	verdict, err := os.ReadFile(w.path(e, "verdict.txt"))
	if err != nil {
		return "begun"
	}
	first, _, _ := strings.Cut(string(verdict), "\n")
	return first
}

// begin writes the stub for the student, and prints the text of the exercise.
func (w *workshop) begin(e *exercise, n int) error {
	t, err := w.text(e)
	if err != nil {
		return err
	}
	stub, err := e.solution(w.root, false)
	if err != nil {
		return err
	}
	path := w.path(e, "solution.go")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(stub), 0o644); err != nil {
		return err
	}
	fmt.Printf("%s\n\nWrite your solution in %s, and run `make exercise N=%d` again to test it.\n", t.plain(), w.shown(path), n)
	fmt.Println("The first test can take some minutes, because it compiles all dependencies.")
	fmt.Printf("`make exercise N=%d HINT=1` prints the first of %d hints. This text is also in %s.\n", n, len(t.hints), w.shown(t.path))
	return nil
}

func (w *workshop) hint(e *exercise, n, number int) error {
	t, err := w.text(e)
	if err != nil {
		return err
	}
	if number < 1 || number > len(t.hints) {
		return fmt.Errorf("exercise %d has the hints 1 to %d", n, len(t.hints))
	}
	fmt.Println(t.hints[number-1])
	return nil
}

// grade tests the student's solution, prints which properties hold, and records the result.
func (w *workshop) grade(e *exercise) error {
	path := w.path(e, "solution.go")
	fmt.Printf("Testing %s\n\n", w.shown(path))
	results, err := e.try(w.root, path, func(r result) { fmt.Print(r) })
	if refused := buildError(""); errors.As(err, &refused) {
		_, messages, _ := strings.Cut(string(refused), "\n") // the first line names the package
		return fmt.Errorf("the solution does not compile:\n%s", strings.ReplaceAll(messages, path, w.shown(path)))
	}
	if err != nil {
		return err
	}
	hold, details := 0, ""
	for _, r := range results {
		if details += r.String(); r.counterexample == "" {
			hold++
		}
	}
	summary := fmt.Sprintf("%d of %d properties hold", hold, len(results))
	fmt.Printf("\n%s.\n", summary)
	if hold == len(results) {
		fmt.Printf("Now compare your solution with the original, in the package %s.\n", e.pkg)
	}
	return os.WriteFile(w.path(e, "verdict.txt"), []byte(summary+"\n\n"+details), 0o644)
}
