package command

import (
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// Exit codes of etcdctl, which scripts rely on.
const (
	exitOK          = 0
	exitError       = 1   // the request failed
	exitConnection  = 2   // no client could be created, or the lease service could not be reached
	exitBadInput    = 3   // malformed line of a transaction or watch on standard input
	exitBadFeature  = 4   // unknown output format, sort order or consistency
	exitInterrupted = 5   // a watch or a snapshot ended early
	exitBadArgs     = 128 // invalid command line
)

// Exit codes of the commands that etcdctl does not have.
const (
	exitDifferent = 1 // diff has found a difference
	exitTrouble   = 2 // diff has failed, for whatever reason
	exitSkipped   = 6 // undo, export or import has completed, but has skipped keys
)

// exitsLikeDiff is the annotation of a command whose errors all have the code exitTrouble.
const exitsLikeDiff = "exits like diff"

// exitStatus is an error with an exit code for the process. If cause is nil, the error has already been printed to
// stderr.
type exitStatus struct {
	code  int
	cause error
}

func (e *exitStatus) Error() string {
	if e.cause == nil {
		return fmt.Sprintf("exit status %d", e.code)
	}
	return e.cause.Error()
}

func (e *exitStatus) Unwrap() error { return e.cause }

func fail(code int, cause error) error { return &exitStatus{code: code, cause: cause} }

// failed returns an error that ends the process with the code, without printing a message.
func failed(code int) error { return &exitStatus{code: code} }

func badArgs(format string, args ...any) error {
	return fail(exitBadArgs, fmt.Errorf(format, args...))
}

// statusOf returns the exit code for err and the message to print, if any.
func statusOf(err error) (code int, message string) {
	if err == nil {
		return exitOK, ""
	}
	var status *exitStatus
	if errors.As(err, &status) {
		if status.cause == nil {
			return status.code, ""
		}
		return status.code, status.cause.Error()
	}
	if errors.Is(err, printer.ErrUnsupported) {
		return exitBadFeature, err.Error()
	}
	return exitError, err.Error()
}

// plainTexts replaces error texts of Go packages with texts that help the user.
var plainTexts = []struct {
	text  lazyregexp.Regexp
	plain string
}{
	{lazyregexp.New(`strconv\.\w+: parsing ("(?:[^"\\]|\\.)*"): invalid syntax`), `$1 is not a number`},
	{lazyregexp.New(`strconv\.\w+: parsing ("(?:[^"\\]|\\.)*"): value out of range`), `$1 is too large`},
	{lazyregexp.New(`time: missing unit in duration "([^"]*)"`), `$1 has no unit; use ${1}s for seconds`},
	{lazyregexp.New(`parse "([^"]*)": first path segment in URL cannot contain colon`),
		`the URL $1 has no scheme; use http://$1`},
	{lazyregexp.New(`^rpc error: code = Unknown desc = etcdserver: `), `etcdserver: `},
	{lazyregexp.New(`^rpc error: code = ResourceExhausted desc = (prefix "|user "|the whole key space )`),
		`$1`}, // the error of a limit
}

func inPlainWords(message string) string {
	for _, t := range plainTexts {
		message = t.text.ReplaceAllString(message, t.plain)
	}
	return message
}
