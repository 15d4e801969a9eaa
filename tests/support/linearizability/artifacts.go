package linearizability

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Require fails the test if the report has violations. In this case, it also saves the history; see Keep.
func Require(t testing.TB, h *History, report *Report) {
	t.Helper()
	if len(report.Violations) == 0 {
		return
	}
	for _, v := range report.Violations[:min(len(report.Violations), 10)] {
		t.Error(v)
	}
	Keep(t, h, report)
}

// Keep saves the history of a failed test in a directory. The failure message names the directory and the commands that
// repeat the test and the check.
//
// The directory is below UPKEEP_TEST_ARTIFACTS, or below upkeep-failures in the temporary directory if that variable is
// not set.
func Keep(t testing.TB, h *History, report *Report) {
	t.Helper()
	base := os.Getenv("UPKEEP_TEST_ARTIFACTS")
	if base == "" {
		base = filepath.Join(os.TempDir(), "upkeep-failures")
	}
	name := strings.NewReplacer("/", "-", " ", "-").Replace(t.Name())
	dir := filepath.Join(base, fmt.Sprintf("%s-seed-%d", name, h.Seed))
	if err := report.SaveTo(dir, h); err != nil {
		t.Errorf("saving the history: %v", err)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	pkg, _ := os.Getwd() // tests run in the directory of their package
	t.Errorf("%v\nhistory, faults and picture: %s\nrepeat the test with the same faults: UPKEEP_TEST_SEED=%d go test %s -run '^%s$'\n"+
		"repeat only the check: UPKEEP_HISTORY=%s go test ./tests/support/linearizability -run '^TestHistory$'",
		report, dir, h.Seed, pkg, test, dir)
}
