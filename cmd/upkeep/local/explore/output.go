package explore

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
)

// The traffic does not show whether a library has passed an error on to the test, or has hidden it. The output does.

var (
	digits = regexp.MustCompile(`\d+`)
	colors = regexp.MustCompile("\x1b\\[[0-9;]*m")
	// ours matches the lines of a timeline, which the packages add to a failed test.
	ours = regexp.MustCompile(`^\W*\d+\.\d{3}s  |Timeline of the cluster|older lines are omitted|Possible cause: `)
	// scaffold matches the frames of stack traces, and the lines that runners print around a failure.
	scaffold = regexp.MustCompile(`^(at |File "|Traceback |FAIL(ED \(.*|\s.*\ds)?$|exit status |failureType: |\W*$)` +
		`|:\d+:\d+\)$|\.go:\d+ \+0x`)
	// logged matches the lines of a log. A library that only logs an error has not passed it on.
	logged = regexp.MustCompile(`"level":|\blevel=|\b(DEBUG|INFO|WARN|WARNING)\b|^\W?\d{4}[-/]\d\d[-/]\d\d|^[IWE]\d{4} `)
	// echo matches the names of tests, which may mention an error.
	echo = regexp.MustCompile(`\b[Tt]est\w+`)
	// complaint matches the lines that most likely say why a test has failed.
	complaint = regexp.MustCompile(`(?i)fail|error|assert|expected|want|wrong|not ok|_test\.go:\d`)
)

// shape returns a line without the parts that differ between runs.
func shape(line string) string { return digits.ReplaceAllString(clean(line), "0") }

// clean makes a line safe to print, and limits its length.
func clean(line string) string {
	const longest = 2000
	line = colors.ReplaceAllString(line[:min(len(line), longest)], "")
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, line))
}

// newLines returns the lines that a test itself has printed, and that it does not print without faults. Of similar
// lines, it returns the first. A line of a log counts only if it is the last, as it is after a fatal error.
func (b *baseline) newLines(output string) (lines []string) {
	seen, last := map[string]bool{}, ""
	for line := range strings.Lines(output) {
		key := shape(line)
		if seen[key] || b.lines[key] {
			continue
		}
		seen[key], line = true, clean(line)
		switch {
		case ours.MatchString(line) || scaffold.MatchString(line):
		case logged.MatchString(line):
			last = line
		default:
			lines, last = append(lines, line), ""
		}
	}
	if last != "" && !slices.ContainsFunc(lines, complaint.MatchString) {
		lines = append(lines, last)
	}
	return lines
}

// watchErrors matches what the cluster sends when it ends a watcher. After a compaction, that is a response without a
// text, so libraries name one of its fields.
var watchErrors = map[string]*regexp.Regexp{
	diagnosis.ByCompaction: regexp.MustCompile(`compacted|watch(er)? canceled`),
	diagnosis.ByConnection: regexp.MustCompile(`connection has broken`),
	diagnosis.ByElection:   regexp.MustCompile(`no leader`),
}

// statuses maps the errors of faults to their HTTP statuses. Some clients of the gateway report nothing else.
var statuses = map[string]int{
	rpctypes.ErrNoLeader.Error(): http.StatusServiceUnavailable,
	rpctypes.ErrTimeout.Error():  http.StatusServiceUnavailable,
	rpctypes.ErrNoSpace.Error():  http.StatusTooManyRequests,

	rpctypes.ErrTooManyRequests.Error(): http.StatusInternalServerError,
}

// quotesError reports whether the lines contain the end of an error that the cluster has sent in this run.
func quotesError(o Outcome, lines []string) bool {
	text := strings.ToLower(echo.ReplaceAllString(strings.Join(lines, "\n"), ""))
	return o.any(func(f diagnosis.Fact) bool {
		switch {
		case f.Interrupts():
			return watchErrors[f.Error].MatchString(text)
		case !f.Failed():
			return false
		case statuses[f.Error] != 0 && strings.Contains(text, strings.ToLower(http.StatusText(statuses[f.Error]))):
			return true
		case strings.HasSuffix(f.Error, "compacted"): // watchers and reads have the same error in most libraries
			return strings.Contains(text, "compacted")
		}
		return strings.Contains(text, strings.TrimSpace(f.Error[strings.LastIndex(f.Error, ":")+1:]))
	})
}

// A report shows at most this many lines of the output, with this many characters.
const excerptLines, excerptWidth = 3, 150

// assertion returns the lines that best describe a failure, beginning with the most important one.
func assertion(said []string, cases []Case) []string {
	matching := func(pattern *regexp.Regexp) []string {
		return slices.DeleteFunc(slices.Clone(said), func(line string) bool { return !pattern.MatchString(line) })
	}
	last := func(lines []string) []string { return lines[max(0, len(lines)-excerptLines):] }
	if i := slices.IndexFunc(cases, func(c Case) bool { return c.Assertion != nil }); i >= 0 {
		return cases[i].Assertion
	}
	// testify prints a place, a stack, and then the assertion.
	if i := slices.IndexFunc(said, func(line string) bool { return strings.HasPrefix(line, "Error:  ") }); i >= 0 {
		return said[i:]
	}
	if reports := matching(goReport); len(reports) > 0 {
		return last(reports) // those of t.Log look the same, but none follows t.Fatal
	}
	if complaints := matching(complaint); len(complaints) > 0 {
		return complaints
	}
	return last(said)
}

// excerpt returns the assertion that has failed, and the first fault in the timeline.
func excerpt(said []string, o Outcome) (lines []string) {
	for _, line := range assertion(said, o.Cases) {
		if len(lines) < excerptLines {
			lines = append(lines, clean(line))
		}
	}
	for line := range strings.Lines(o.Output) {
		if strings.Contains(line, "; it was applied]") {
			lines = append(lines, clean(line))
			break
		}
	}
	for i, line := range lines {
		if runes := []rune(line); len(runes) > excerptWidth {
			lines[i] = string(runes[:excerptWidth]) + "…"
		}
	}
	return lines
}

// Clip returns the beginning and the end of a long output. It omits timelines first.
func Clip(output string) string {
	const kept = 2 << 10
	if len(output) > 3*kept {
		output = strings.Join(slices.DeleteFunc(strings.SplitAfter(output, "\n"), ours.MatchString), "")
	}
	if len(output) <= 3*kept {
		return output
	}
	head, tail := output[:kept], output[len(output)-kept:]
	return strings.ToValidUTF8(fmt.Sprintf("%s\n[%d bytes are omitted]\n%s", head, len(output)-2*kept, tail), "")
}
