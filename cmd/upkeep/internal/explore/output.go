package explore

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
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
	// complaint matches the lines that most likely say why a test has failed.
	complaint = regexp.MustCompile(`(?i)fail|error|assert|expected|want|wrong|not ok|_test\.go:\d`)
)

// Libraries describe errors in their own words. These are the usual ones for each kind of error.
var (
	callWords = regexp.MustCompile(`(?i)etcdserver|rpc error|unavailable|deadline|connection|ECONN|exhausted|` +
		`too many requests|compacted|out.?of.?range|request timed out|no leader|internal ?server|bad request`)
	spaceWords = regexp.MustCompile(`(?i)\b(no)?space\b|quota`)
	watchWords = regexp.MustCompile(`(?i)etcdserver|rpc error|unavailable|connection|ECONN|compacted|no leader|` +
		`\b(cancell?ed|closed|stopped|disconnected)\b`)
	leaseWords = regexp.MustCompile(`(?i)(lease|session|lock|keep.?alive).*(expired|lost|not found|invalid|closed|done)|` +
		`\blost\b.*(lease|session|lock)`)
	testName = regexp.MustCompile(`\b[Tt]est\w+`)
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

// quotesError reports whether the lines describe an error that a client has received.
func quotesError(o Outcome, lines []string) bool {
	text := testName.ReplaceAllString(strings.Join(lines, "\n"), "")
	return o.any(diagnosis.Fact.Failed) && callWords.MatchString(text) ||
		o.any(func(f diagnosis.Fact) bool { return spaceWords.MatchString(f.Error) }) && spaceWords.MatchString(text) ||
		o.any(diagnosis.Fact.Interrupts) && watchWords.MatchString(text) ||
		o.has(diagnosis.Expired) && leaseWords.MatchString(text)
}

// A report shows at most this many lines of the output, with this many characters.
const excerptLines, excerptWidth = 3, 150

// excerpt returns the lines that best describe a failure, and the first fault in the timeline.
func excerpt(said []string, output string) []string {
	lines := slices.DeleteFunc(slices.Clone(said), func(line string) bool { return !complaint.MatchString(line) })
	if len(lines) == 0 {
		lines = slices.Clone(said[max(0, len(said)-excerptLines):])
	}
	lines = lines[:min(len(lines), excerptLines)]
	for line := range strings.Lines(output) {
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

// Clip returns the beginning and the end of a long output.
func Clip(output string) string {
	const kept = 2 << 10
	if len(output) <= 3*kept {
		return output
	}
	head, tail := output[:kept], output[len(output)-kept:]
	return strings.ToValidUTF8(fmt.Sprintf("%s\n[%d bytes are omitted]\n%s", head, len(output)-2*kept, tail), "")
}
