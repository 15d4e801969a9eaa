// Package testenv removes the developer's settings from the environment of Upkeep's own tests. A test that needs such a
// variable sets it.
//
// Importing the package is enough. tests/proc does so for all tests that start programs. Tests of other modules, which
// may use tests/proc, keep their environment.
package testenv

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

// personal matches the variables that redirect our programs or change their output.
var personal = regexp.MustCompile(
	`^((ETCD|ETCDCTL|UPKEEPCTL|AWS)_.*|UPKEEP_CONTROL|NO_COLOR|FORCE_COLOR|COLUMNS|LANGUAGE|LC_ALL)$`)

// cleaned is set for child processes. If a test starts its own program again, the variables come from this test.
const cleaned = "TEST_ENVIRONMENT_IS_CLEAN"

func init() {
	build, known := debug.ReadBuildInfo()
	if !testing.Testing() || !known || build.Main.Path != "github.com/upkeep-kv/upkeep" || os.Getenv(cleaned) != "" {
		return
	}
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); personal.MatchString(name) {
			os.Unsetenv(name)
		}
	}
	// Tests read the output of shells and other tools. The character set stays, for paths that are not ASCII.
	for _, name := range []string{"LC_MESSAGES", "LC_NUMERIC", "LC_COLLATE", "LC_TIME"} {
		os.Setenv(name, "C")
	}
	os.Setenv(cleaned, "1")
}
