package explore

import (
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Runner runs the tests of a command one by one, if the command allows that.
type Runner interface {
	// Prepare returns the command line and further variables for the tests of an attempt.
	Prepare(Attempt) (words, environ []string, err error)
	// Read adds the cases to the outcome of this command line, and makes its output readable.
	Read(*Outcome) error
}

// Case is one test of a suite, in one run.
type Case struct {
	ID         string
	Begin, End time.Time
	Failed     bool
	// Assertion is set if the runner knows why the test has failed.
	Assertion []string
	// Reports are the lines that the test has passed to its runner. Any of them may be a failure.
	Reports []Report
}

// Report is a line from a test.
type Report struct {
	At   time.Time
	Text string
}

// RunnerOf returns the runner for a command. The command may begin with a launcher, as in "uv run pytest". The runner
// keeps its files in dir.
func RunnerOf(command []string, dir string) Runner {
	for i, word := range command {
		switch name := strings.TrimSuffix(filepath.Base(word), ".exe"); {
		case name == "go" && i+1 < len(command) && command[i+1] == "test":
			return newGoTest(command[:i+2], command[i+2:], dir)
		case slices.Contains([]string{"pytest", "pytest-3", "py.test"}, name):
			return pytest{command, dir}
		}
	}
	return Whole(command)
}

// Whole is the runner of a command that is always run as it is.
type Whole []string

func (w Whole) Prepare(Attempt) (words, environ []string, err error) { return w, nil, nil }
func (Whole) Read(*Outcome) error                                    { return nil }
