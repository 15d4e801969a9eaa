package tidy

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// wing is a group of packages under server. A wing may import the wings with a lower level.
type wing struct {
	name  string
	level int
}

// readWings returns the wing of each package in the table of server/doc.go, by the last element of its path.
func readWings(t *testing.T) map[string]wing {
	text, err := os.ReadFile(filepath.Join(root, "server", "doc.go"))
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(text), "# A start")
	wings, current := map[string]wing{}, wing{}
	for _, row := range regexp.MustCompile(`(?m)^//\t(\w*) +(.*)$`).FindAllStringSubmatch(table, -1) {
		if row[1] != "" {
			current = wing{row[1], current.level - 1}
		}
		for name := range strings.FieldsSeq(row[2]) {
			if _, twice := wings[name]; twice {
				t.Errorf("server/doc.go lists %s twice", name)
			}
			wings[name] = current
		}
	}
	return wings
}

// serverImports returns, for the directory of each package under server, the packages that its product code imports.
func serverImports(t *testing.T) map[string][]string {
	imports := map[string][]string{}
	err := fs.WalkDir(os.DirFS(root), "server", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || path.Dir(name) == "server" {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		found := imports[path.Dir(name)]
		for _, spec := range file.Imports {
			found = append(found, strings.Trim(spec.Path.Value, `"`))
		}
		imports[path.Dir(name)] = found
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return imports
}

// Every package under server belongs to one wing, and imports nothing from a wing above it.
func TestWings(t *testing.T) {
	wings, dirs := readWings(t), map[string]string{}
	for dir, imports := range serverImports(t) {
		name := path.Base(dir)
		own, listed := wings[name]
		if !listed || dirs[name] != "" {
			t.Errorf("%s needs a name of its own in the table of wings in server/doc.go", dir)
			continue
		}
		dirs[name] = dir
		for _, imported := range imports {
			if other := wings[path.Base(imported)]; strings.HasPrefix(imported+"/", module+"server/") && other.level > own.level {
				t.Errorf("%s is in the wing %s, and must not import %s, which is above it", dir, own.name, imported)
			}
		}
	}
	for name := range wings {
		if dirs[name] == "" {
			t.Errorf("server/doc.go lists %s, which does not exist", name)
		}
	}
}

// ARCHITECTURE.md names each package in the row of its wing.
func TestWingsInArchitecture(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	for name, w := range readWings(t) {
		if !regexp.MustCompile("(?m)^\\| \\*\\*" + w.name + "\\*\\* .*`" + name + "`").Match(text) {
			t.Errorf("ARCHITECTURE.md does not name %s in the wing %s", name, w.name)
		}
	}
}

// The package server only assembles. If it needs more files, they probably contain behavior, which belongs in a wing.
func TestServerOnlyAssembles(t *testing.T) {
	const most = 15
	files, err := filepath.Glob(filepath.Join(root, "server", "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	if n := len(slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })); n > most {
		t.Errorf("the package server has %d files, and may have %d; move behavior to a package under server/internal", n, most)
	}
}
