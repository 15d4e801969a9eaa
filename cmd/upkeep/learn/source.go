package learn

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

	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/internal/upstream"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
)

// checkout returns the directory of a checkout of Upkeep that contains the working directory or this program, or "".
func checkout() string {
	work, _ := os.Getwd() // "" on an error
	self, _ := os.Executable()
	for _, dir := range []string{work, filepath.Dir(self)} {
		for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			content, err := os.ReadFile(filepath.Join(dir, "go.mod"))
			if err == nil && strings.HasPrefix(string(content), "module github.com/upkeep-kv/upkeep\n") {
				return dir
			}
		}
	}
	return ""
}

// sourceOf returns the text of the function that a lab names. It finds those of Upkeep if this program runs in a checkout, and those of etcd
// if their module is in Go's cache. It never uses the network.
func sourceOf(f lab.File) string {
	if f.Etcd {
		if file, known := upstream.Find(f.Path); known && isDownloaded(file) {
			return functionIn(cached(file), f.Func)
		}
	} else if root := checkout(); root != "" {
		return functionIn(filepath.Join(root, f.Path), f.Func)
	}
	return ""
}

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

// cached returns the path that a file of etcd has once its module is downloaded.
func cached(f upstream.File) string { return filepath.Join(moduleCache(), f.Module(), f.Path) }

func isDownloaded(f upstream.File) bool {
	_, err := os.Stat(filepath.Join(moduleCache(), f.Module()))
	return err == nil && moduleCache() != ""
}

// missingModule returns the module that must be downloaded to show a function, or "".
func missingModule(f lab.FileState) string {
	if file, known := upstream.Find(f.Path); f.Etcd && f.Func != "" && known && !isDownloaded(file) {
		return file.Module()
	}
	return ""
}

// download lets Go fetch a module into its cache, with the user's settings for proxies and checksums.
func download(ctx context.Context, module string) error {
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

// functionIn returns the source of a function or method, including its doc comment. The name is, for example, "put" for
// a function and "Store.put" for a method. The result is "" if the file has no such function.
func functionIn(path, name string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, text, parser.ParseComments)
	if err != nil {
		return ""
	}
	for _, declared := range file.Decls {
		f, ok := declared.(*ast.FuncDecl)
		if !ok || f.Name.Name != name && receiver(f)+"."+f.Name.Name != name {
			continue
		}
		begin := f.Pos()
		if f.Doc != nil {
			begin = f.Doc.Pos()
		}
		return string(text[files.Position(begin).Offset:files.Position(f.End()).Offset])
	}
	return ""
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
