package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// search has the options of grep.
type search struct {
	pattern                           *regexp.Regexp
	invert, only, count, quiet, lines bool
	after, most                       int
}

func grep(ctx context.Context, c *Call) error {
	var s search
	flags := newFlags()
	extended := flags.BoolP("extended-regexp", "E", c.Name == "egrep", "")
	fixed := flags.BoolP("fixed-strings", "F", false, "")
	anyCase, words := flags.BoolP("ignore-case", "i", false, ""), flags.BoolP("word-regexp", "w", false, "")
	whole, patterns := flags.BoolP("line-regexp", "x", false, ""), flags.StringArrayP("regexp", "e", nil, "")
	flags.BoolVarP(&s.invert, "invert-match", "v", false, "")
	flags.BoolVarP(&s.only, "only-matching", "o", false, "")
	flags.BoolVarP(&s.count, "count", "c", false, "")
	flags.BoolVarP(&s.quiet, "quiet", "q", false, "")
	flags.BoolVarP(&s.lines, "line-number", "n", false, "")
	flags.IntVarP(&s.after, "after-context", "A", 0, "")
	flags.IntVarP(&s.most, "max-count", "m", -1, "")
	err := c.parse(flags, 0)
	if err != nil {
		return err
	}
	if len(*patterns) == 0 {
		if len(c.Args) == 0 {
			return errors.New("the pattern is missing")
		}
		*patterns, c.Args = c.Args[:1], c.Args[1:]
	}
	var alternatives []string
	for pattern := range strings.SplitSeq(strings.Join(*patterns, "\n"), "\n") {
		if *fixed {
			alternatives = append(alternatives, regexp.QuoteMeta(pattern))
		} else {
			alternatives = append(alternatives, fromPOSIX(pattern, *extended))
		}
	}
	pattern := strings.Join(alternatives, "|")
	if *whole {
		pattern = "^(?:" + pattern + ")$"
	} else if *words {
		pattern = `\b(?:` + pattern + `)\b`
	}
	if *anyCase {
		pattern = "(?i)" + pattern
	}
	if s.pattern, err = regexp.Compile(pattern); err != nil {
		return err
	}
	s.pattern.Longest()
	total := 0
	err = c.eachInput(ctx, c.Args, func(name string, in io.Reader) error {
		prefix := ""
		if len(c.Args) > 1 {
			prefix = name + ":"
		}
		found, err := s.run(in, c.Out, prefix)
		total += found
		return err
	})
	if err == nil && total == 0 {
		return Status(1)
	}
	return err
}

// run searches one input, and returns the number of selected lines.
func (s search) run(in io.Reader, out io.Writer, prefix string) (found int, err error) {
	number, shownUntil := 0, 0
	show := func(separator, text string) error {
		if s.lines {
			text = fmt.Sprint(number, separator, text)
		}
		_, err := fmt.Fprintln(out, prefix+text)
		return err
	}
	err = eachLine(in, func(line string) (err error) {
		number++
		selected := found != s.most && s.pattern.MatchString(line) != s.invert
		if selected {
			found++
		}
		switch {
		case s.quiet || s.count:
		case selected && s.only:
			for _, part := range s.pattern.FindAllString(line, -1) {
				if part != "" {
					err = show(":", part)
				}
			}
		case selected:
			if s.after > 0 && found > 1 && number > shownUntil+1 {
				fmt.Fprintln(out, "--")
			}
			shownUntil, err = number+s.after, show(":", line)
		case number <= shownUntil:
			err = show("-", line)
		}
		if s.quiet && selected || found == s.most && number >= shownUntil {
			return io.EOF
		}
		return err
	})
	if s.count && !s.quiet && err == nil {
		_, err = fmt.Fprintf(out, "%s%d\n", prefix, found)
	}
	return found, err
}

// posixToken matches a set in brackets, an escaped character, or an operator of extended expressions.
var posixToken = regexp.MustCompile(`\[\^?\]?(?:\[:\w+:\]|[^\]])*\]|\\.|[(){}|+?]`)

// fromPOSIX translates a regular expression for Go. In basic expressions, ( is a character and \( an operator.
func fromPOSIX(pattern string, extended bool) string {
	return posixToken.ReplaceAllStringFunc(pattern, func(token string) string {
		switch {
		case token[0] == '[':
			return strings.ReplaceAll(token, `\`, `\\`)
		case token == `\<` || token == `\>`:
			return `\b`
		case extended:
		case len(token) == 1:
			return `\` + token
		case strings.Contains("(){}|+?", token[1:]):
			return token[1:]
		}
		return token
	})
}
