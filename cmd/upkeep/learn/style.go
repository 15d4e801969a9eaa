package learn

import (
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/internal/logtext"
)

// style formats text for a terminal or a pipe.
type style struct {
	color bool
	width int // columns
}

const (
	mostColumns  = 80 // longer lines are hard to read
	leastColumns = 30
)

var (
	boldText = regexp.MustCompile(`\*\*([^*]+)\*\*`)
	codeText = regexp.MustCompile("`([^`]+)`")
)

// styleOf returns the style for a file, which may be a terminal.
func styleOf(out *os.File) style {
	s := style{width: mostColumns}
	if !term.IsTerminal(int(out.Fd())) {
		return s
	}
	s.color = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	if width, _, err := term.GetSize(int(out.Fd())); err == nil && width > 0 {
		s.width = max(leastColumns, min(mostColumns, width-1))
	}
	return s
}

func (s style) bold(text string) string { return logtext.Paint(s.color, logtext.Bold, text) }

func (s style) dim(text string) string { return logtext.Paint(s.color, logtext.Dim, text) }

// code formats code in color, or keeps the backquotes if colors are off.
func (s style) code(text string) string {
	if !s.color {
		return "`" + text + "`"
	}
	return "\x1b[36m" + text + "\x1b[0m"
}

// prose wraps paragraphs to the width of the terminal and formats **bold** and `code`. All lines except the first start
// with indent.
func (s style) prose(text, indent string) string {
	var out []string
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		paragraph = s.marks(strings.ReplaceAll(paragraph, "\n", " "))
		out = append(out, strings.Join(s.lines(paragraph, indent), "\n"+indent))
	}
	return strings.Join(out, "\n\n"+indent)
}

func (s style) marks(text string) string {
	text = boldText.ReplaceAllStringFunc(text, func(m string) string { return s.bold(m[2 : len(m)-2]) })
	return codeText.ReplaceAllStringFunc(text, func(m string) string { return s.code(m[1 : len(m)-1]) })
}

func (s style) lines(paragraph, indent string) []string {
	var lines []string
	line, used := "", 0
	for word := range strings.FieldsSeq(paragraph) {
		columns := columnsOf(word)
		if used > 0 && used+1+columns > s.width-len(indent) {
			lines = append(lines, line)
			line, used = "", 0
		}
		if used > 0 {
			line, used = line+" ", used+1
		}
		line, used = line+word, used+columns
	}
	return append(lines, line)
}

var escapes = regexp.MustCompile("\x1b\\[[0-9]*m")

func columnsOf(text string) int { return utf8.RuneCountInString(escapes.ReplaceAllString(text, "")) }
