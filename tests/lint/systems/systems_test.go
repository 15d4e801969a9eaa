//go:build lint

// Package systems type-checks all packages and tests for each system that Upkeep supports.
// It also checks the types of the packages for Python and Node. It runs in `make lint`, with the build tag lint.
package systems

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const root = "../../.."

// systems lists the systems as GOOS/GOARCH. `make cross` also builds and vets the programs for them, but takes minutes.
var systems = []string{"linux/arm64", "linux/arm", "linux/386", "darwin/amd64", "darwin/arm64", "windows/amd64"}

// TestEverySystem checks that all packages and their tests compile on every system.
func TestEverySystem(t *testing.T) {
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			goos, goarch, _ := strings.Cut(system, "/")
			packages, err := listed(root, goos, goarch, "-test")
			if err != nil {
				t.Fatal(err)
			}
			checkAll(t, goarch, packages)
		})
	}
}

// TestPlayground checks that the program of the playground compiles for js/wasm. No other packages have to.
func TestPlayground(t *testing.T) {
	t.Parallel()
	packages, err := listed(filepath.Join(root, "cmd", "playground", "tab"), "js", "wasm")
	if err != nil {
		t.Fatal(err)
	}
	checkAll(t, "wasm", packages)
}

func checkAll(t *testing.T, goarch string, packages []source) {
	c := newChecker(goarch)
	found := map[string]bool{} // avoids duplicates: go list returns a package several times if tests use variants of it
	for _, p := range packages {
		for _, err := range c.check(p) {
			if !found[err.Error()] {
				t.Error(err)
			}
			found[err.Error()] = true
		}
	}
}

// source describes a package, as printed by `go list`.
type source struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // maps import paths in the source to actual packages, for vendored packages and variants for tests
	Module          *struct {
		Main      bool
		GoVersion string
	}
	Error *struct{ Err string }
}

// listed returns the packages of the module in dir for a system, with all their dependencies. Each package comes after
// its dependencies. The flags are passed to `go list`.
func listed(dir, goos, goarch string, flags ...string) ([]source, error) {
	list := exec.Command("go", "list", "-e", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module,Error")
	list.Args = append(append(list.Args, flags...), "./...")
	list.Dir = dir
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	var complaints bytes.Buffer
	list.Stderr = &complaints
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &complaints)
	}
	var all []source
	for in := json.NewDecoder(bytes.NewReader(out)); ; {
		var s source
		switch err := in.Decode(&s); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, err
		case s.Error != nil:
			return nil, errors.New(s.Error.Err)
		}
		all = append(all, s)
	}
}

// checker type-checks packages for one architecture. Of packages from other modules, it checks only the declarations.
type checker struct {
	goarch   string
	packages map[string]*types.Package
	files    *token.FileSet
}

func newChecker(goarch string) *checker {
	return &checker{goarch: goarch, packages: map[string]*types.Package{"unsafe": types.Unsafe}, files: token.NewFileSet()}
}

func (c *checker) check(s source) (errs []error) {
	ours := s.Module != nil && s.Module.Main
	if s.ImportPath == "unsafe" || strings.HasSuffix(s.ImportPath, ".test") { // `go test` generates the latter
		return nil
	}
	var files []*ast.File
	for _, name := range s.GoFiles {
		if !filepath.IsAbs(name) {
			name = filepath.Join(s.Dir, name)
		}
		file, err := parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return []error{err}
		}
		files = append(files, file)
	}
	config := types.Config{
		Importer: importer{c, s.ImportMap}, Sizes: types.SizesFor("gc", c.goarch), IgnoreFuncBodies: !ours, FakeImportC: true,
		Error: func(err error) {
			if ours {
				errs = append(errs, err)
			}
		},
	}
	if s.Module != nil {
		config.GoVersion = "go" + cmp.Or(s.Module.GoVersion, "1.16")
	}
	path, _, _ := strings.Cut(s.ImportPath, " ") // "path [path.test]"
	c.packages[s.ImportPath], _ = config.Check(path, c.files, files, nil)
	return errs
}

type importer struct {
	*checker
	names map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if p := i.packages[cmp.Or(i.names[path], path)]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%s is missing in the output of go list", path)
}
