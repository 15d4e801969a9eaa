//go:build lint

package systems

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// linters contains a command for each language other than Go, and a pattern for the paths of its files. Their
// settings are in the root of the repository, where editors find them.
var linters = []struct{ command, files string }{
	{"ruff check --no-cache", `\.py$`},
	{"oxlint --deny-warnings", `\.([cm]?js|ts)$`},
	{"shellcheck", `\.sh$|^\.ci/`},
	{"actionlint", `^\.github/workflows/`},
}

// TestLinters runs each linter on its files, except for those in testdata/unlinted.txt.
func TestLinters(t *testing.T) {
	installed, err := filepath.Abs(filepath.Join(root, "bin", "linters", "bin"))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", installed+string(os.PathListSeparator)+os.Getenv("PATH"))
	files := lintedFiles(t)
	for _, l := range linters {
		words, pattern := strings.Fields(l.command), regexp.MustCompile(l.files)
		t.Run(words[0], func(t *testing.T) {
			if _, err := exec.LookPath(words[0]); err != nil {
				t.Fatalf("%s is not installed; install it, or run .ci/linters, which needs micromamba", words[0])
			}
			own := slices.DeleteFunc(slices.Clone(files), func(path string) bool { return !pattern.MatchString(path) })
			if len(own) == 0 {
				t.Fatalf("no file matches %s", l.files)
			}
			cmd := exec.CommandContext(t.Context(), words[0], append(words[1:], own...)...)
			cmd.Dir = root
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", l.command, err, out)
			}
		})
	}
}

// lintedFiles returns the paths of our own files, relative to the root.
func lintedFiles(t *testing.T) (files []string) {
	list, err := os.ReadFile("testdata/unlinted.txt")
	if err != nil {
		t.Fatal(err)
	}
	unlinted, foreign := strings.Split(string(list), "\n"), []string{".git", "bin", "node_modules", "vendor"}
	err = fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case d.IsDir() && slices.Contains(foreign, d.Name()):
			return fs.SkipDir
		case d.Type().IsRegular() && !slices.Contains(unlinted, path):
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
