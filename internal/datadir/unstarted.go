package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// IsUnstarted reports whether the directory is missing, or has nothing but the files of a waiting machine.
func IsUnstarted(memberDir string) bool {
	_, err := list(memberDir)
	return err == nil
}

// RemoveUnstarted removes the directory. If that has any other file, Remove changes nothing, and returns an error.
func RemoveUnstarted(memberDir string) error {
	paths, err := list(memberDir)
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(paths) {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// list returns the directory and all paths in it. Each directory precedes its contents.
func list(memberDir string) (paths []string, err error) {
	snap := filepath.Join(memberDir, "snap")
	root := memberDir + string(filepath.Separator) // follows a symbolic link
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		switch {
		case path == root && errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case e.IsDir(), filepath.Dir(path) == snap && isOwn(e.Name()):
			paths = append(paths, filepath.Clean(path))
			return nil
		}
		return fmt.Errorf("%s is in the place of the restored data; move it away", path)
	})
	return paths, err
}

func isOwn(name string) bool {
	return name == Founding || name == Lineage || IsTemporary(name)
}
