package inspect

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// Text returns a value as printable text. b contains the value or its first bytes, and size is the size of the whole value. If the value is
// longer than limit bytes, the text contains only its beginning and its size. A value with unprintable bytes is quoted, because such bytes
// could control a terminal.
func Text(b []byte, size int64, limit int) string {
	shown := b[:min(len(b), limit)]
	if int64(len(shown)) < size { // do not cut a character in two
		for i := 1; i < utf8.UTFMax && i <= len(shown); i++ {
			if last := shown[len(shown)-i:]; utf8.RuneStart(last[0]) {
				if !utf8.FullRune(last) {
					shown = shown[:len(shown)-i]
				}
				break
			}
		}
	}
	text := string(shown)
	if !plain(text) {
		text = strconv.Quote(text)
	}
	if int64(len(shown)) < size {
		text += fmt.Sprintf("… (%s)", humanize.IBytes(uint64(size)))
	}
	return text
}

// plain reports whether text can be shown unquoted without being mistaken for a quoted string.
func plain(text string) bool {
	return utf8.ValidString(text) && text != "" && text[0] != '"' && text == strings.TrimSpace(text) &&
		!strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}
