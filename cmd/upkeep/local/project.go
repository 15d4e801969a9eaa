package local

import (
	"os"
	"path/filepath"
)

// clusterDir returns the data directory of the existing cluster that a command line means. Without --data-dir, this is
// the nearest one in the working directory or its parents.
//
// The search ends at the root of a git repository, because a cluster above it belongs to another project. It passes
// over the clusters of other users, who would otherwise receive a password, and decide what `env` prints.
func (o *options) clusterDir() string {
	if _, err := os.Lstat(o.Dir); o.given["data-dir"] || err == nil {
		return o.Dir
	}
	for dir := absolute("."); dir != filepath.Dir(dir); {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
		found := filepath.Join(dir, o.Dir)
		if _, err := os.Stat(filepath.Join(found, layoutFile)); err == nil && isOwn(found) {
			return found
		}
	}
	return o.Dir
}
