package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// playground returns the directory with the files that addPlayground has built.
func (r *release) playground() string { return filepath.Join(r.work, "upkeep-playground-"+r.version) }

// addPlayground builds the static files of the playground, and packs them.
func (r *release) addPlayground() error {
	tree := r.playground()
	build := exec.Command("go", "run", "-trimpath", "./cmd/upkeep", "learn", "--browser", "--save", tree)
	build.Dir, build.Stderr = r.root, os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("building the playground: %w", err)
	}
	if err := r.dateAll(tree); err != nil {
		return err
	}
	return pack(filepath.Join(r.out, filepath.Base(tree)+".tar.gz"), r.work, tree, newTarrer)
}
