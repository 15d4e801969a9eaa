package site

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// additions is the directory with the files that are added to the modules of others.
const additions = "cmd/playground/site/additions"

// adaptation makes a module compile for js/wasm. All paths are relative to the module.
type adaptation struct {
	module string
	omit   []string
	rename map[string]string // files for other systems that suit js/wasm, with their new names
	add    []string          // each is in additions, with ".txt" after its name
}

var adaptations = []adaptation{
	{
		module: "go.etcd.io/bbolt", omit: []string{"bolt_unix.go", "mlock_unix.go"}, add: []string{"bolt_js.go"},
		rename: map[string]string{"internal/common/bolt_386.go": "internal/common/bolt_wasm.go"},
	},
	{module: "go.etcd.io/etcd/client/pkg/v3", omit: []string{"fileutil/lock_flock.go"}, add: []string{"fileutil/lock_js.go"}},
	{
		module: "github.com/coreos/go-systemd/v22", omit: []string{"journal/journal_unix.go"},
		rename: map[string]string{"journal/journal_windows.go": "journal/journal_js.go"},
	},
}

// writeOverlay writes a file for the flag -overlay of `go build` into dir, and returns its path.
//
// Go allows no overlay in its module cache. So the overlay contains a copy of each adapted module, and a go.mod that refers to these copies.
// They seem to be in bin/modules. This path is part of the program, so it must be the same in each build.
func (s *builder) writeOverlay(ctx context.Context, dir string) (string, error) {
	goMod, err := s.read("go.mod")
	if err != nil {
		return "", err
	}
	files := map[string]string{"go.mod": filepath.Join(dir, "go.mod")}
	for _, a := range adaptations {
		copied := "./bin/modules/" + a.module
		goMod = fmt.Appendf(goMod, "replace %s => %s\n", a.module, copied)
		if err := s.copyModule(ctx, a, copied, files); err != nil {
			return "", fmt.Errorf("adapting %s: %w", a.module, err)
		}
	}
	if err := os.WriteFile(files["go.mod"], goMod, 0o600); err != nil {
		return "", err
	}
	list, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o600)
}

// copyModule adds an adapted module to the files of an overlay, in the directory copied.
func (s *builder) copyModule(ctx context.Context, a adaptation, copied string, files map[string]string) error {
	out, err := s.goCommand(ctx, "mod", "download", "-json", a.module)
	if err != nil {
		return err
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(out, &module); err != nil {
		return err
	}
	err = fs.WalkDir(os.DirFS(module.Dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if name == "go.mod" || strings.HasSuffix(name, ".go") {
			files[filepath.Join(copied, name)] = filepath.Join(module.Dir, name)
		}
		return err
	})
	for _, name := range a.omit {
		delete(files, filepath.Join(copied, name))
	}
	for old, name := range a.rename {
		files[filepath.Join(copied, name)] = filepath.Join(module.Dir, old)
	}
	for _, name := range a.add {
		files[filepath.Join(copied, name)] = filepath.Join(additions, filepath.Base(name)+".txt")
	}
	return err
}
