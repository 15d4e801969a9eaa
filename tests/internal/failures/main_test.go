package main

import (
	"strings"
	"testing"
)

func TestSummary(t *testing.T) {
	log := func(lines int) string { return strings.Repeat("    log\n", lines) }
	for name, c := range map[string]struct{ output, want string }{
		"a long failure between packages that pass": {
			"noise\nok  \ta\t1s\n--- FAIL: TestB\n    cause\n" + log(50) + "    last\nFAIL\nFAIL\tb\t1s\nok  \tc\t1s\n",
			"--- FAIL: TestB\n    cause\n" + log(6) + "    (37 more lines)\n" + log(7) + "    last\n\n" +
				"--- FAIL: TestB\nFAIL\tb\t1s\n",
		},
		"a program that was killed": {"signal: killed\nFAIL\ta\t1s\n", "signal: killed\n\nFAIL\ta\t1s\n"},
		"an error of the compiler": {
			"# a\na.go:1: wrong\nok  \tb\t1s\nFAIL\ta [build failed]\n",
			"# a\na.go:1: wrong\n\n# a\nFAIL\ta [build failed]\n",
		},
		"no test has run": {"go: no such module\n", "go: no such module\n\n"},
	} {
		if got := summary(c.output); got != c.want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, c.want)
		}
	}
}
