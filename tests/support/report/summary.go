package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

type failure struct{ name, output string }

type skip struct{ name, reason string }

// The summary has up to shownLines from the start and from the end of each failure, of up to shownBytes each. The start
// usually has the cause, and the end the logs of the servers.
const shownLines, shownBytes = 8, 300

// shownReasons is the number of reasons for skipping that the last line names.
const shownReasons = 3

// finish prints the summary, and reports whether the run has passed. err is the error of the command.
func (r *report) finish(err error) bool {
	r.printSlowest()
	if n := r.judgeSkips(); err == nil && n > 0 {
		err = fmt.Errorf("skipped tests that must run: %d", n)
	}
	result := "PASS"
	if err != nil {
		result = "FAIL"
		r.repeatFailures(err)
	}
	skipped := r.describeSkipped()
	fmt.Fprintf(r.out, "%s in %s: %d tests passed, %d failed. Skipped: %s.\n",
		result, r.clock(), r.passed, r.failed, skipped)
	return err == nil
}

// repeatFailures prints an excerpt of each failure, followed by a list of all of them.
func (r *report) repeatFailures(err error) {
	fmt.Fprintf(r.out, "\n======== Failures (%v)\n%s", err, excerpt(strings.Join(r.other, "")))
	for _, f := range r.failures {
		if f.output != "" {
			fmt.Fprintf(r.out, "--- FAIL: %s\n%s", f.name, excerpt(f.output))
		}
	}
	for _, f := range r.failures {
		fmt.Fprintln(r.out, "FAIL", f.name)
	}
}

func excerpt(output string) string {
	if output == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSuffix(output, "\n"), "\n")
	if omitted := len(lines) - 2*shownLines; omitted > 1 {
		gap := fmt.Sprintf("    (%d more lines)", omitted)
		lines = slices.Replace(lines, shownLines, shownLines+omitted, gap)
	}
	for i, line := range lines {
		if len(line) > shownBytes {
			lines[i] = strings.ToValidUTF8(line[:shownBytes], "") + "…"
		}
	}
	return strings.Join(lines, "\n") + "\n\n"
}

// message matches the first line of a message that a test has logged.
var message = regexp.MustCompile(`^\s*\S+\.go:\d+: (.*)`)

// skipReason returns the last message in the output of a skipped test.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		if found := message.FindStringSubmatch(line); found != nil {
			return found[1]
		}
	}
	return "no reason"
}

// describeSkipped names the folders that were left out, and the most common reasons for which tests were skipped.
func (r *report) describeSkipped() string {
	counts := map[string]int{}
	for _, s := range r.skips {
		counts[s.reason]++
	}
	reasons := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
	var parts []string
	if r.leftOut != "" {
		parts = append(parts, r.leftOut)
	}
	others := len(r.skips)
	for _, reason := range reasons[:min(len(reasons), shownReasons)] {
		parts = append(parts, fmt.Sprintf("%d × %q", counts[reason], reason))
		others -= counts[reason]
	}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("%d more", others))
	}
	text := cmp.Or(strings.Join(parts, ", "), "nothing")
	if r.skipFile == "" {
		return text
	}
	if err := r.saveSkipped(); err != nil {
		return fmt.Sprintf("%s (%v)", text, err)
	}
	return fmt.Sprintf("%s; see %s", text, r.skipFile)
}

func (r *report) saveSkipped() error {
	var lines []string
	for _, s := range r.skips {
		lines = append(lines, s.name+": "+s.reason+"\n")
	}
	slices.Sort(lines)
	return os.WriteFile(r.skipFile, []byte(strings.Join(lines, "")), 0o644)
}
