package stories

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// firstDifference returns the first step whose observation the plays on etcd do not justify, or -1.
func firstDifference(seen []string, onEtcd [][]string) int {
	for i, got := range seen {
		equal, harder := 0, 0
		for _, other := range onEtcd {
			if scenario.Matches(got, other[i]) {
				equal++
			} else if strings.Count(other[i], scenario.Failed) > strings.Count(got, scenario.Failed) {
				harder++
			}
		}
		if equal == 0 || 2*harder > len(onEtcd) {
			return i
		}
	}
	return -1
}

func TestJudge(t *testing.T) {
	const noAnswer, noConnection = scenario.NoAnswer, scenario.NoConnection
	for _, c := range []struct {
		seen    string
		onEtcd  [][]string
		differs bool
	}{
		{"ok", nil, true},
		{"ok", [][]string{{"ok"}}, false},
		{"ok", [][]string{{noAnswer}, {"ok"}}, false},
		{"ok", [][]string{{noAnswer}, {noAnswer}, {"ok"}}, true},
		{noAnswer, [][]string{{"ok"}, {"ok"}, {noAnswer}}, false},
		{noAnswer, [][]string{{"ok"}, {noConnection}}, true},
		{"~4100 KiB", [][]string{{"~4400 KiB"}}, false},
		{"~8000 KiB", [][]string{{"~4400 KiB"}}, true},
	} {
		if got := firstDifference([]string{c.seen}, c.onEtcd) == 0; got != c.differs {
			t.Errorf("%q against %q: differs is %v", c.seen, c.onEtcd, got)
		}
	}
}
