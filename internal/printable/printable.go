// Package printable makes users' text safe to show in a terminal. Names, keys and reasons may contain characters that
// move the cursor, clear the screen or reverse the direction of the text. They are replaced by their escapes in Go:
//
//	printable.Line("m1\x1b[2J") // m1\x1b[2J, with a visible backslash
//
// All other text stays as it is, so escaping twice does no harm. [Duration] writes a time as a user would type it.
package printable

import (
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line escapes invalid UTF-8 and all characters that are neither visible nor spaces, including line breaks and tabs.
func Line(text string) string { return escape(text, "") }

// Writer returns a writer that escapes like Line, but keeps line breaks and tabs. Each write must contain whole
// characters.
func Writer(out io.Writer) io.Writer { return writer{out} }

type writer struct{ out io.Writer }

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.out, escape(string(p), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

func escape(text, kept string) string {
	if isPlain(text, kept) {
		return text
	}
	var b strings.Builder
	b.Grow(len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		character := text[:size]
		text = text[size:]
		invalid := r == utf8.RuneError && size == 1
		if invalid || !unicode.IsGraphic(r) && !strings.ContainsRune(kept, r) {
			character = strings.Trim(strconv.Quote(character), `"`)
		}
		b.WriteString(character)
	}
	return b.String()
}

// isPlain reports whether text has only visible ASCII, spaces and kept characters, as most text does.
func isPlain(text, kept string) bool {
	for i := range len(text) {
		if c := text[i]; (c < ' ' || c > '~') && strings.IndexByte(kept, c) < 0 {
			return false
		}
	}
	return true
}
