package flags

import (
	"testing"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func TestFiles(t *testing.T) {
	t.Setenv("GOFLAGS", "-unknown") // a build must not see the environment of a test
	for _, file := range []string{"a", "b", "c", "d", "e", "c", "a"} {
		t.Run(file, func(t *testing.T) { t.Log("edition", upkeeptest.Start(t, "--from="+file).SharedEndpoints[0]) })
	}
}
