package helptext

import (
	"os"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// relativePath matches a relative path that a shell reads as one word, such as bin/upkeep or .\upkeep.exe.
var relativePath = lazyregexp.New(`^[\w.][\w.-]*([/\\][\w.-]+)+$`)

// Upkeep returns the first word of a command that the user is asked to run. A user who has typed bin/upkeep probably
// has no upkeep in PATH, so such a path is repeated. In all other cases, it returns "upkeep".
func Upkeep() string {
	if relativePath.MatchString(os.Args[0]) {
		return os.Args[0]
	}
	return "upkeep"
}
