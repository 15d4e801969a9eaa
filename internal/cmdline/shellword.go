package cmdline

import (
	"strings"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

var needsNoQuotes = lazyregexp.New(`^[\w./:=,@+-]+$`)

// ShellWord returns text as one word of a POSIX shell. It adds quotes only if they may be needed.
func ShellWord(text string) string {
	if needsNoQuotes.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
