// Package shellword quotes users' text for the commands that advice and scripts contain.
package shellword

import (
	"regexp"
	"strings"
)

var plain = regexp.MustCompile(`^[\w./:=,@+-]+$`)

// Quote returns text as one word of a POSIX shell. It adds quotes only if they may be needed.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
