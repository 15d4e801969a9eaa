package shell

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// The functions in this file serve the history and the completion of a line editor.

// OneLine returns a script without line breaks, unless they are part of a word or of a here document.
func OneLine(text string) string {
	file, err := parse(text)
	if err != nil || !strings.Contains(text, "\n") {
		return text
	}
	var line strings.Builder
	_ = syntax.NewPrinter(syntax.SingleLine(true)).Print(&line, file) // cannot fail: it writes to memory
	return strings.TrimSpace(line.String())
}

var (
	lastWord = regexp.MustCompile(`(\\.|[^\s;&|(\\])*$`)
	special  = regexp.MustCompile(`[^\pL\pN_./:,@%+=-]`)
	escaped  = regexp.MustCompile(`\\(.)`)
)

// LastWord returns the unfinished word at the end of a line, which may be "".
func LastWord(line string) string { return lastWord.FindString(line) }

// LastCommand returns the finished words of the last command in a line, and the unfinished one without backslashes.
func LastCommand(line string) (words []string, begun string) {
	begun = LastWord(line)
	line = strings.TrimSuffix(line, begun)
	words = strings.Fields(line[strings.LastIndexAny(line, "|&;(\n")+1:])
	if len(words) > 0 && slices.Contains([]string{"do", "then", "else"}, words[0]) {
		words = words[1:]
	}
	return words, escaped.ReplaceAllString(begun, "$1")
}

// Escape quotes a word with backslashes, so that further letters can follow.
func Escape(word string) string { return special.ReplaceAllString(word, `\$0`) }
