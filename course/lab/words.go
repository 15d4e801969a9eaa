package lab

import (
	"errors"
	"strings"
)

// Commands splits a line at " && ", which separates commands that run one after another.
func Commands(line string) []string { return strings.Split(line, " && ") }

var errQuote = errors.New("missing closing quote")

// Words splits a command line into words. As in a shell, quotes group words: put k "two words". No other shell syntax
// is supported.
func Words(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune // 0 outside of quotes
	inWord := false
	for _, r := range line {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			quote, inWord = r, true
		case r == ' ' || r == '\t':
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	if quote != 0 {
		return nil, errQuote
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}
