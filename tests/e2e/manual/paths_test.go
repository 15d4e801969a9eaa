package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

var (
	makeTarget = regexp.MustCompile("(?m)(?:^|`|\\$ |^    )make ([a-z-]+)")
	sourcePath = regexp.MustCompile("(?:`|[` ]\\./)" +
		`((?:backend|cmd|course|harness|internal|mvcc|packaging|proto|quota|raftnode|server|snapshot|tests)` +
		`/[\w./-]*\w)`)
)

// TestPaths checks that the targets of make and the folders of the source code that the pages name exist.
func TestPaths(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(proc.Root(t), "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	targets, paths := 0, 0
	architecture, err := os.ReadFile(filepath.Join(proc.Root(t), "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	overview := page{"ARCHITECTURE", "ARCHITECTURE.md", strings.Split(string(architecture), "\n")}
	for _, p := range append(readPages(t), overview) {
		text := strings.Join(p.lines, "\n")
		for _, m := range makeTarget.FindAllStringSubmatch(text, -1) {
			targets++
			if !strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: the Makefile has no target %s", p.path, m[1])
			}
		}
		for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
			paths++
			named := m[1]
			if strings.HasSuffix(named, ".go") { // a Go file may be renamed without a change to the manual
				named = filepath.Dir(named)
			}
			if _, err := os.Stat(filepath.Join(proc.Root(t), named)); err != nil {
				t.Errorf("%s: %s does not exist", p.path, named)
			}
		}
	}
	if targets == 0 || paths == 0 {
		t.Errorf("found %d targets and %d paths; do the patterns still match?", targets, paths)
	}
}
