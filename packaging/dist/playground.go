package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// addPlayground builds the static files of the playground, and packs them.
func (r *release) addPlayground() error {
	tree := filepath.Join(r.work, "upkeep-playground-"+r.version)
	build := exec.Command("go", "run", "-trimpath", "./cmd/internal/playground/site", tree)
	build.Dir, build.Stderr = r.root, os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("building the playground: %w", err)
	}
	if err := r.dateAll(tree); err != nil {
		return err
	}
	return pack(filepath.Join(r.out, filepath.Base(tree)+".tar.gz"), r.work, tree, newTarrer)
}
