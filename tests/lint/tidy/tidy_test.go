// Package tidy checks rules about the source code that no linter knows. The most important one is which layers may
// import which others. No rule counts files or packages, or needs an entry for a new one.
package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

const (
	module = "github.com/upkeep-kv/upkeep/"
	root   = "../../.."
)

// sources parses all handwritten Go files, and returns them by their paths from the root.
func sources(t *testing.T) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	err := fs.WalkDir(os.DirFS(root), ".", func(rel string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			hidden := rel != "." && strings.HasPrefix(d.Name(), ".")
			// exercises contains the solutions of students.
			if hidden || d.Name() == "bin" || d.Name() == "testdata" || rel == "exercises" {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(rel, ".go") || strings.HasSuffix(rel, ".pb.go") || strings.HasSuffix(rel, ".pb.gw.go") {
			return nil
		}
		files[rel], err = parser.ParseFile(token.NewFileSet(), path.Join(root, rel), nil, parser.SkipObjectResolution)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatalf("found no Go files; is %s the root of the module?", root)
	}
	return files
}

// isProduct reports whether a file is neither a test nor a helper of tests.
func isProduct(rel string) bool {
	return !strings.HasSuffix(rel, "_test.go") && !strings.HasPrefix(rel, "tests/")
}

func TestHazards(t *testing.T) {
	for rel, file := range sources(t) {
		dir := path.Dir(rel)
		if isProduct(rel) && dir != "backend/pace" && dir != "harness/virtualtime" {
			checkProcessors(t, file, rel)
		}
		if dir != "tests/virtual" && dir != "harness/virtualtime" {
			checkBubbles(t, file, rel)
		}
		if dir != "backend/schema" {
			checkSchema(t, file, rel)
		}
	}
}

// checkSchema reports string literals that equal a key of the database schema. Code must use the constants of
// backend/schema instead. Keys that are common words are not checked, because they also occur with other meanings.
func checkSchema(t *testing.T, file *ast.File, rel string) {
	keys := []string{
		schema.AuthEnabled, schema.AuthRevision, schema.ClusterVersion, schema.MetaConfState, schema.MetaConsistentIndex,
		schema.MetaFinishedCompaction, schema.MetaScheduledCompaction, schema.MetaStorageVersion,
		schema.UpkeepMaintenanceEvents, schema.UpkeepMaintenanceState, schema.UpkeepPlainLog, schema.UpkeepRestoreBarrier,
		schema.UpkeepTimeline, schema.UpkeepTimes, schema.UpkeepTimesHead,
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING && slices.Contains(keys, strings.Trim(literal.Value, `"`)) {
			t.Errorf("%s contains the key %s as a string; use the constant in backend/schema", rel, literal.Value)
		}
		return true
	})
}

// checkBubbles reports calls of synctest.Test, which can crash the race detector. Tests must use virtual.Test instead.
func checkBubbles(t *testing.T, file *ast.File, rel string) {
	ast.Inspect(file, func(n ast.Node) bool {
		if call, ok := n.(*ast.SelectorExpr); ok && call.Sel.Name == "Test" {
			if pkg, ok := call.X.(*ast.Ident); ok && pkg.Name == "synctest" {
				t.Errorf("%s: use virtual.Test instead of synctest.Test", rel)
			}
		}
		return true
	})
}

// checkProcessors ensures that code reads the number of processors only from runtime.GOMAXPROCS(0). Unlike
// runtime.NumCPU, this value respects the CPU limit of a container. Go updates the value when the limit changes, unless
// the program has set it. Therefore, code must not set it either. The only exceptions are two packages, which restore
// the value afterwards.
func checkProcessors(t *testing.T, file *ast.File, rel string) {
	ast.Inspect(file, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		function, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if pkg, ok := function.X.(*ast.Ident); !ok || pkg.Name != "runtime" {
			return true
		}
		switch function.Sel.Name {
		case "NumCPU":
			t.Errorf("%s: use runtime.GOMAXPROCS(0) instead of runtime.NumCPU", rel)
		case "GOMAXPROCS":
			if of, ok := call.Args[0].(*ast.BasicLit); !ok || of.Value != "0" {
				t.Errorf("%s sets GOMAXPROCS; Go then no longer adapts it to the limit of a container", rel)
			}
		}
		return true
	})
}
