// Package gosource reads declarations from Go files, and finds the files of etcd in Go's cache of modules.
package gosource

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/course/etcdsource"
)

// defaultCache returns the directory of the modules that Go has downloaded, or "" if Go is not installed.
var defaultCache = sync.OnceValue(func() string {
	dir, _ := goCommand(context.Background(), "env", "GOMODCACHE").Output() // empty on an error
	return strings.TrimSpace(string(dir))
})

func moduleCache() string {
	if dir := os.Getenv("GOMODCACHE"); dir != "" {
		return dir
	}
	return defaultCache()
}

// Cached returns the path that a file of etcd has once its module is downloaded.
func Cached(f etcdsource.File) string { return filepath.Join(moduleCache(), f.Module(), f.Path) }

// IsDownloaded reports whether the module of a file is in Go's cache.
func IsDownloaded(f etcdsource.File) bool {
	_, err := os.Stat(filepath.Join(moduleCache(), f.Module()))
	return err == nil && moduleCache() != ""
}

// Download lets Go fetch a module into its cache, with the user's settings for proxies and checksums.
func Download(ctx context.Context, module string) error {
	printed, err := goCommand(ctx, "mod", "download", module).CombinedOutput()
	if err != nil && len(printed) > 0 {
		return errors.New(strings.TrimSpace(string(printed)))
	}
	return err
}

// goCommand returns a call of Go outside of any module, so that it changes no go.mod and no go.sum.
func goCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Env = os.TempDir(), append(os.Environ(), "GOWORK=off", "GO111MODULE=on")
	cmd.WaitDelay = time.Second
	return cmd
}

// Declaration declares a function, a method, a type, a constant or a variable.
type Declaration struct {
	Name string // such as "Store.put" for a method
	Text string // including the doc comment
	Line int    // of the name
}

// Find returns the declaration of a name such as "put" or "Store.put". If nothing else has the name, "put" also finds
// a method. The result is empty if the file has no such declaration, or cannot be read.
func Find(path, name string) (found Declaration) {
	text, err := os.ReadFile(path)
	if err != nil {
		return found
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return found
	}
	consider := func(declared string, at *ast.Ident, doc *ast.CommentGroup, whole ast.Node) {
		if declared == name || at.Name == name && found.Name == "" {
			begin := whole.Pos()
			if doc != nil {
				begin = doc.Pos()
			}
			source := text[files.Position(begin).Offset:files.Position(whole.End()).Offset]
			found = Declaration{declared, string(source), files.Position(at.Pos()).Line}
		}
	}
	for _, declared := range file.Decls {
		switch d := declared.(type) {
		case *ast.FuncDecl:
			consider(strings.TrimPrefix(receiver(d)+"."+d.Name.Name, "."), d.Name, d.Doc, d)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					consider(s.Name.Name, s.Name, d.Doc, d)
				case *ast.ValueSpec:
					consider(s.Names[0].Name, s.Names[0], d.Doc, d)
				}
			}
		}
	}
	return found
}

// receiver returns the name of a method's type, or "" for a function.
func receiver(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	kind := f.Recv.List[0].Type
	if pointer, ok := kind.(*ast.StarExpr); ok {
		kind = pointer.X
	}
	if generic, ok := kind.(*ast.IndexExpr); ok {
		kind = generic.X
	}
	if named, ok := kind.(*ast.Ident); ok {
		return named.Name
	}
	return ""
}
