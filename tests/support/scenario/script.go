package scenario

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Script is a list of steps. The first one starts the cluster.
type Script []Step

// Step is one line of a script, with its expected output.
type Step struct {
	// Number is the number of the line in its file.
	Number int
	// Prose contains the comments and the empty lines above the line.
	Prose string
	// Line includes the options, and the lines that continue it after a backslash.
	Line string
	// Checked is set if the step has an expected output. Otherwise, it must not fail.
	Checked  bool
	Expected string
}

// ErrInvalid is a mistake in a script. As an output, it would be the same on all stages, and prove nothing.
var ErrInvalid = errors.New("invalid line")

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// separator stands between a line and its expected output.
const separator = "----"

// Read reads a script from a file.
func Read(path string) (Script, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, string(text))
}

// Parse parses a script. Its errors begin with name and the number of the line.
func Parse(name, text string) (Script, error) {
	var script Script
	var prose string
	inOutput := false
	for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
		line = strings.TrimSpace(line) // `go test` indents a script that a test prints
		switch {
		case inOutput && line != "":
			last := &script[len(script)-1]
			last.Expected = strings.TrimPrefix(last.Expected+"\n"+line, "\n")
		case line == "" || strings.HasPrefix(line, "#"):
			inOutput = false
			prose += line + "\n"
		case len(script) > 0 && strings.HasSuffix(script[len(script)-1].Line, `\`):
			script[len(script)-1].Line += "\n" + line
		case line == separator && len(script) > 0:
			inOutput = true
			script[len(script)-1].Checked = true
		default:
			script = append(script, Step{Number: i + 1, Prose: prose, Line: line})
			prose = ""
		}
	}
	for _, step := range script {
		if err := step.check(); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", name, step.Number, err)
		}
	}
	if len(script) == 0 {
		return nil, fmt.Errorf("%s: the script is empty", name)
	}
	return script, nil
}

// String returns the script as it is stored in a file.
func (s Script) String() string {
	var b strings.Builder
	for i, step := range s {
		if i > 0 && step.Prose == "" && s[i-1].Checked {
			b.WriteString("\n")
		}
		b.WriteString(step.Prose + step.Line + "\n")
		if step.Checked {
			b.WriteString(separator + "\n" + step.Expected + "\n")
		}
	}
	return b.String()
}

// Reason returns the comment directly above the line, as one line of text.
func (s Step) Reason() string {
	paragraphs := strings.Split("\n"+s.Prose, "\n\n")
	comment := strings.ReplaceAll(paragraphs[len(paragraphs)-1], "\n#", "")
	return strings.TrimSpace(strings.TrimPrefix(comment, "#"))
}

// Differs reports whether the step expects another output of Upkeep than of etcd.
func (s Step) Differs() bool { return s.has("differs") }

// knownOptions lists the options of a line. Those with an equals sign take a value.
var knownOptions = []string{
	"eventually", "times=", "as=", "background=", "show=", "token=", "upkeep-only", "differs",
}

var brackets = regexp.MustCompile(` \[([^\[\]]+)\]$`)

// text returns the line without its options.
func (s Step) text() string {
	return strings.ReplaceAll(brackets.ReplaceAllString(s.Line, ""), "\\\n", " ")
}

func (s Step) options() []string {
	if found := brackets.FindStringSubmatch(s.Line); found != nil {
		return strings.Fields(found[1])
	}
	return nil
}

func (s Step) has(option string) bool { return slices.Contains(s.options(), option) }

// value returns the value of an option, or "" if the line does not have the option.
func (s Step) value(name string) string {
	for _, option := range s.options() {
		if value, ok := strings.CutPrefix(option, name+"="); ok {
			return value
		}
	}
	return ""
}

func (s Step) check() error {
	for _, option := range s.options() {
		if !slices.Contains(knownOptions, strings.SplitAfter(option, "=")[0]) {
			return invalid("there is no option %q; the options are %s", option, strings.Join(knownOptions, ", "))
		}
	}
	if (s.Differs() || s.has("upkeep-only")) && s.Reason() == "" {
		return invalid("the difference has no reason; write it in a comment directly above the line")
	}
	return nil
}

var word = regexp.MustCompile(`(?:'[^']*'|\S)+`)

// split splits a line into words, and removes single quotes.
func split(line string) []string {
	words := word.FindAllString(line, -1)
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], "'", "")
	}
	return words
}
