package main

import (
	"io/fs"
	"os"
	"path/filepath"
)

// addChart adds the Helm chart, as the archive that `helm package` would make, and the plain manifests. Helm is not needed for this, because
// the manifests are a part of the source code. A test compares them with the chart.
func (r *release) addChart() error {
	from, tree := filepath.Join(r.root, "packaging", "kubernetes"), filepath.Join(r.work, "upkeep")
	chart := os.DirFS(filepath.Join(from, "upkeep"))
	err := fs.WalkDir(chart, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(chart, name)
		if err != nil {
			return err
		}
		return write(filepath.Join(tree, name), text, 0o644)
	})
	if err != nil {
		return err
	}
	if err := r.dateAll(tree); err != nil {
		return err
	}
	if err := pack(filepath.Join(r.out, filepath.Base(tree)+"-"+r.version+".tgz"), filepath.Dir(tree), tree, newTarrer); err != nil {
		return err
	}
	manifests, err := os.ReadFile(filepath.Join(from, "upkeep.yaml"))
	if err != nil {
		return err
	}
	return write(filepath.Join(r.out, "upkeep.yaml"), manifests, 0o644)
}
