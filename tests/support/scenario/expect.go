package scenario

import (
	"fmt"
	"regexp"
	"strings"
)

// Outputs that do not come from a member.
const (
	// OK is the output of a probe that has nothing to show.
	OK = "ok"
	// Failed begins the output of a line that has failed.
	Failed = "error: "
	// NoAnswer is the output of a probe that has given up waiting.
	NoAnswer = Failed + "no answer"
	// NoConnection is the output of a probe that could not connect, or has lost its connection.
	NoConnection = Failed + "no connection"

	// nothing is the output of a program that has printed nothing.
	nothing = "none"
)

// The names of the programs in the expected output of a step that differs.
const (
	upkeep = "upkeep"
	etcd   = "etcd"
)

// quotedChoice matches {a|b} in the result of regexp.QuoteMeta.
var quotedChoice = regexp.MustCompile(`\\\{[^{}]*\|[^{}]*\\\}`)

// Matches reports whether an output is the expected one. Approximate sizes may differ by a third, or by 100 KiB.
func Matches(output, expected string) bool {
	var x, y int
	if _, err := fmt.Sscanf(output+" "+expected, "~%d KiB ~%d KiB", &x, &y); err == nil {
		return max(x, y)-min(x, y) <= max(x/3, y/3, 100)
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(expected), "…", ".*")
	pattern = quotedChoice.ReplaceAllStringFunc(pattern, strings.NewReplacer(`\{`, "(", `\|`, "|", `\}`, ")").Replace)
	return regexp.MustCompile("^" + pattern + "$").MatchString(output)
}

// expectedOf returns the output that the step expects of a program.
func (s Step) expectedOf(program string) string {
	if !s.Differs() {
		return s.Expected
	}
	var lines []string
	for line := range strings.SplitSeq(s.Expected, "\n") {
		if own, ok := strings.CutPrefix(line, program+": "); ok {
			lines = append(lines, own)
		}
	}
	return strings.Join(lines, "\n")
}

// accepts reports whether an output of a program is right. If the step differs, etcd's output is wrong for Upkeep,
// whatever Upkeep's own lines allow.
func (s Step) accepts(program, output string) bool {
	if !s.Checked {
		return !strings.HasPrefix(output, Failed)
	}
	if s.Differs() && program == upkeep && Matches(output, s.expectedOf(etcd)) {
		return false
	}
	return Matches(output, s.expectedOf(program))
}

// expect makes the step expect an output of a program.
func (s *Step) expect(program, output string) {
	if !s.Differs() {
		s.Expected = output
		return
	}
	var sections []string
	for _, name := range []string{upkeep, etcd} {
		lines := s.expectedOf(name)
		if name == program {
			lines = output
		}
		sections = append(sections, name+": "+strings.ReplaceAll(lines, "\n", "\n"+name+": "))
	}
	s.Expected = strings.Join(sections, "\n")
}
