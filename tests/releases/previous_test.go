package releases

import (
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// previousOf returns the values that server.PreviousRelease may have in a source with a version. Patch releases do not
// count. Once the version has been released, the source is on its way to the next one, and may name the version itself.
func previousOf(version string, all []Release) (allowed []string) {
	own := membership.MinorVersion(version, 0)
	for _, r := range all {
		name, _, _ := strings.Cut(r.Name, "+")
		if minor := membership.MinorVersion(name, 0); membership.OlderVersion(minor, own) {
			allowed = []string{minor}
		} else if name == version {
			return append(allowed, own)
		}
	}
	return allowed
}

func TestPreviousRelease(t *testing.T) {
	if allowed := previousOf(server.Version, All(t)); !slices.Contains(allowed, server.PreviousRelease) {
		t.Errorf("Previous in internal/release is %s; for version %s, it must be %s",
			server.PreviousRelease, server.Version, strings.Join(allowed, " or "))
	}
}

func TestPreviousOf(t *testing.T) {
	all := []Release{{Name: "0.9.0"}, {Name: "0.10.0"}, {Name: "0.10.1"}, {Name: "0.11.0"}, {Name: "0.11.0+1"}}
	for version, want := range map[string]string{
		"0.11.0": "0.10.0 0.11.0", "0.11.1": "0.10.0", "0.12.0": "0.11.0", "1.0.0": "0.11.0",
	} {
		if got := strings.Join(previousOf(version, all), " "); got != want {
			t.Errorf("%s may follow %q, want %q", version, got, want)
		}
	}
}
