//go:build lint

package systems

import (
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestNoNewPublicPackages checks that only the packages in the list of docs/releases.md are added to those that other modules can import.
// A release freezes their names forever. Packages without exported names do not count.
func TestNoNewPublicPackages(t *testing.T) {
	t.Parallel()
	released, err := os.ReadFile(callersFile)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "releases.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Go packages\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var meant []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(section, -1) {
		for _, name := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(row[1], -1) {
			meant = append(meant, name[1])
			if _, err := os.Stat(filepath.Join(root, name[1])); err != nil {
				t.Errorf("docs/releases.md lists a package that does not exist: %v", err)
			}
		}
	}
	if len(meant) == 0 {
		t.Fatal("docs/releases.md has no table in a section Go packages")
	}
	_, public := load(t, root)
	for _, p := range public {
		dir := strings.TrimPrefix(p.Path(), "github.com/upkeep-kv/upkeep/")
		isNew := !strings.Contains(string(released), ` "`+p.Path()+"\"\n")
		if isNew && !slices.Contains(meant, dir) && slices.ContainsFunc(p.Scope().Names(), token.IsExported) {
			t.Errorf("%s is new, and other modules can import it: move it into a directory named internal, or list it in docs/releases.md", dir)
		}
	}
}
