package lab

import (
	"strings"
	"testing"
)

func TestTypedChoices(t *testing.T) {
	// Each typed text is followed by the letters of the choices that it fits.
	for choices, answers := range map[string]map[string]string{
		"yes, because there is room|no, because of the alarm": {
			"no": "b", "No.": "b", "no because": "b", "yes": "a", "n": "", "not": "", "because": "", "no, yes": "",
			"the": "", "...": "", "(a)": "a", "c": "",
		},
		"4 MiB|8 MiB, twice as much|80 MiB": {"8MiB": "b", "8192 KiB": "b", "8": "b", "8MB": "", "4.0mib": "a"},
		"1 hour|1 hour 30 minutes|1,000":    {"1h": "a", "90m": "b", "1": "ab", "1000": "c", "-1": ""},
		"the delete|the compaction":         {"compaction": "b", "a compaction": "b", "compact": ""},
		"the first|a later one|b and c":     {"a": "a", "b": "b", "a later": "b", "later": "b", "b and": "c"},
		"it grows|it keeps its size":        {"it": "ab", "it keeps": "b"},
		"`sessions/`, with most|`robots/`":  {"sessions": "a", "robots/": "b"},
	} {
		for typed, want := range answers {
			got := ""
			for _, index := range fittingChoices(strings.Split(choices, "|"), typed) {
				got += Letter(index)
			}
			if got != want {
				t.Errorf("of %s, %q fits %q, want %q", choices, typed, got, want)
			}
		}
	}
}
