// Package project finds the local cluster of the project that a command is typed in. `upkeep local` and upkeepctl share
// it, so that both mean the same cluster:
//
//	shop/.git
//	shop/upkeep-local/upkeep-local.json    locked while the cluster runs
//	shop/upkeep-local/control-url          where the cluster describes itself
//	shop/src/cart/                         commands here, too, are for this cluster
package project

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

const (
	// DataDir is the name of the data directory of a project.
	DataDir = "upkeep-local"
	// LayoutFile shows that upkeep local has created a directory. It is locked while a cluster runs, and empty until
	// the directory has members.
	LayoutFile = "upkeep-local.json"
	// ControlFile has the control URL of the running cluster. It counts only while LayoutFile is locked.
	ControlFile = "control-url"
)

// Find returns the nearest data directory in the working directory or its parents, or "" if there is none.
//
// The search ends at the root of a git repository, because a cluster above it belongs to another project. It passes
// over the clusters of other users, who would otherwise receive a password, and decide where a command goes.
func Find() string {
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	for {
		found := filepath.Join(dir, DataDir)
		if _, err := os.Stat(filepath.Join(found, LayoutFile)); err == nil && isOwn(found) {
			return found
		}
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil || dir == filepath.Dir(dir) {
			return ""
		}
		dir = filepath.Dir(dir)
	}
}

// IsRunning reports whether a process has locked a data directory. The system releases the lock of one that crashes.
func IsRunning(dir string) bool {
	file, err := os.Open(filepath.Join(dir, LayoutFile))
	if err != nil {
		return false
	}
	defer file.Close()
	if err = vfs.LockFile(file, false); err == nil {
		_ = vfs.UnlockFile(file) // closing the file also releases it, but not at once on every system
	}
	return errors.Is(err, vfs.ErrLocked)
}
