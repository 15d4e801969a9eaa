package metrics

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

var quoted = regexp.MustCompile("`([^`]+)`")

// table returns the table in a section of docs/metrics.md. It maps the names in the first column to the rest of
// their rows.
func table(t *testing.T, heading string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "metrics.md"))
	check(t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := map[string]string{}
	for row := range strings.Lines(section) {
		if first, rest, _ := strings.Cut(row, " | "); strings.HasPrefix(first, "| ") {
			for _, name := range quoted.FindAllStringSubmatch(first, -1) {
				rows[name[1]] = strings.TrimSpace(rest)
			}
		}
	}
	if len(rows) == 0 {
		t.Errorf("docs/metrics.md has no table under %q", heading)
	}
	return rows
}
