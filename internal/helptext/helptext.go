// Package helptext formats the help of the program upkeep for a terminal.
package helptext

import (
	"strings"
	"unicode/utf8"
)

// Columns is the maximum width of a line.
const Columns = 80

// Item formats one item of a list, such as a flag or a command, with its description below it.
func Item(name, description string) string {
	return fold(name, "  ", "      ") + fold(description, "    ", "    ")
}

// Paragraph folds a text without indentation.
func Paragraph(text string) string { return fold(text, "", "") }

// fold breaks text at spaces into lines of at most Columns. A word that is longer than a line is not broken. The string indent is put
// before the first line, and the string hang before all others.
func fold(text, indent, hang string) string {
	var b strings.Builder
	line := indent
	for i, word := range strings.Split(text, " ") {
		if i > 0 && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > Columns {
			b.WriteString(line + "\n")
			line = hang + word
			continue
		}
		if i > 0 {
			line += " "
		}
		line += word
	}
	return b.String() + line + "\n"
}
