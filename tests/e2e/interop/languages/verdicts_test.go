package languages

import (
	"regexp"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestVerdicts checks in each package that subtests do not end an expectation, that a test may close its cluster, and
// that a lease expires while a test polls.
func TestVerdicts(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	for language, patterns := range map[string][]string{
		"python": {
			`FAILED .*test_fails_after_a_subtest_of_unittest`, `FAILED .*test_fails_by_closing`,
			`3 failed, 3 passed, 1 xfailed|2 failed, 2 passed, 2 skipped, 1 xfailed`, // with pytest 9, and before
		},
		"node": {`not ok 1 - fails in`, `not ok 2 - fails by`, `\nok 3 - passes and`, `\nok 4 - passes by`},
		"go":   {`FAIL: TestFailsInAParallelSubtest `, `PASS: TestPassesAndFreezes`, `PASS: TestPassesByPolling`},
		"java": {`1 containers failed`, `4 tests successful.*\n.* 1 tests failed`},
	} {
		t.Run(language, func(t *testing.T) {
			out, _ := suites[language](t, "testdata/verdicts/"+language).cmd(t).CombinedOutput() // some fail on purpose
			for _, pattern := range append(patterns, `the test expects k=1 to stay, but a has changed it to 2`) {
				if !regexp.MustCompile(pattern).Match(out) {
					t.Fatalf("nothing matches %s in\n%s", pattern, out)
				}
			}
		})
	}
}
