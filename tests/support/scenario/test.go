package scenario

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "replace the expected outputs in scripts with the actual ones")

// Rewriting reports whether the tests run with -rewrite.
func Rewriting() bool { return *rewrite }

// Each runs a parallel subtest for each file that matches a pattern.
func Each(t *testing.T, pattern string, test func(t *testing.T, path string)) {
	paths, err := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no script matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

// Test plays the script in a file on a new cluster. The test fails at the first output that is not the expected one.
func Test(t *testing.T, path string, stage Stage) {
	t.Helper()
	script, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if stage.skips(script[0]) {
		t.Skip(script[0].Reason())
	}
	session, err := stage.Start(t.Context(), script[0])
	if err != nil {
		t.Fatalf("%s:%d: %v", path, script[0].Number, err)
	}
	defer func() {
		if err := session.Close(); err != nil {
			t.Error(err)
		}
	}()
	if err := session.play(script[1:], *rewrite); err != nil {
		t.Fatalf("%s:%v\nThe members have logged last:\n%s", path, err, session.lastLogs())
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(script.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// play plays steps until one has a wrong output. With rewrite, it changes the expected output instead. Its errors begin
// with the number of a line.
func (s *Session) play(steps Script, rewrite bool) error {
	for i := 0; i < len(steps); i++ {
		if steps[i].Line != "repeat" {
			if err := s.verify(&steps[i], rewrite); err != nil {
				return err
			}
			continue
		}
		length := slices.IndexFunc(steps[i:], func(step Step) bool { return step.Line == "end" })
		if length < 0 {
			return fmt.Errorf("%d: %w", steps[i].Number, invalid("repeat has no end"))
		}
		if err := s.repeat(steps[i+1:i+length], rewrite); err != nil {
			return err
		}
		i += length
	}
	return nil
}

// repeat plays steps until all have their expected output. It completes each round, because the last steps may undo a
// fault.
func (s *Session) repeat(steps Script, rewrite bool) error {
	for start := time.Now(); ; time.Sleep(pause) {
		var first error
		for i := range steps {
			if err := s.verify(&steps[i], rewrite); first == nil {
				first = err
			}
		}
		if first == nil || time.Since(start) > Long {
			return first
		}
	}
}

func (s *Session) verify(step *Step, rewrite bool) error {
	program := s.stage.program()
	output, err := s.Do(*step)
	switch {
	case err != nil:
		return fmt.Errorf("%d: %s: %w", step.Number, step.Line, err)
	case s.stage.skips(*step), step.accepts(program, output):
		return nil
	case !step.Checked:
		return fmt.Errorf("%d: %s: %s", step.Number, step.Line, output)
	case rewrite:
		step.expect(program, output)
		return nil
	}
	return fmt.Errorf("%d: %s\ngot of %s:\n%s\nwant:\n%s", step.Number, step.Line, program, output, step.Expected)
}
