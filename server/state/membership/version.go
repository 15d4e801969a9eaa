package membership

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/backend/dataversion"
)

// OlderVersion reports whether version a is older than b. Versions have the form "3.6.0", and the empty version is the oldest.
func OlderVersion(a, b string) bool { return dataversion.Older(a, b) }

// MinorVersion adds step to the minor version and sets the patch version to 0. For example, "3.6.5" and a step of 1 give "3.7.0".
func MinorVersion(version string, step int) string {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // an invalid version counts as 0.0
	return fmt.Sprintf("%d.%d.0", major, minor+step)
}
