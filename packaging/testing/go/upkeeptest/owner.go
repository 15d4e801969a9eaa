package upkeeptest

import (
	"errors"
	"runtime/debug"
	"strings"
	"testing"
)

// owner is the test that a refused command ends.
type owner struct {
	testing.TB
	goroutine string // see testGoroutine
}

func ownerOf(t testing.TB) owner { return owner{t, testGoroutine()} }

// end skips or fails the test because of a command. A subtest cannot end its parent: package testing would panic, and
// so end all other tests. In that case, end only marks the test as failed.
func (o owner) end(verb string, err error) {
	o.Helper()
	switch caller := testGoroutine(); {
	case caller != o.goroutine && caller != "" && o.goroutine != "":
		o.Errorf("upkeeptest: %s: %v; the command comes from a subtest, which must call For(t) on the cluster to be "+
			"ended or skipped", verb, err)
	case errors.As(err, new(unsupported)):
		o.Skipf("upkeeptest: %v", err)
	default:
		o.Fatalf("upkeeptest: %s: %v", verb, err)
	}
}

// testGoroutine identifies the calling goroutine if package testing has started it for a test, and otherwise returns
// "". Frameworks such as Ginkgo run the parts of one test on several goroutines of their own.
func testGoroutine() string {
	stack := string(debug.Stack())
	if !strings.Contains(stack, "\ntesting.tRunner(") {
		return ""
	}
	name, _, _ := strings.Cut(stack, " [") // "goroutine 7 [running]:"
	return name
}
