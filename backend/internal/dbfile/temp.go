package dbfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// TempInfix is part of the names of temporary files: a store that is being created, and the copies that
// defragmentations and snapshots make.
const TempInfix = ".tmp."

// tempEnding matches the rest of these names: a random number, the ending of an unfinished seal or, on Windows, the
// time when the file was replaced.
var tempEnding = lazyregexp.New(`^([0-9]+|seal|replaced\.[0-9a-f]{16})$`)

// RemoveLeftovers removes the temporary files of an interrupted process. The caller must hold the
// lock of the store, because the files could otherwise belong to a running defragmentation.
func RemoveLeftovers(path string, logger *zap.Logger) error {
	leftovers, err := vfs.Find(dirAndName(path))
	if err != nil {
		return err
	}
	for _, name := range leftovers {
		if !tempEnding.MatchString(strings.TrimPrefix(filepath.Base(name), filepath.Base(path)+TempInfix)) {
			continue
		}
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		logger.Info("removed the leftover of an interrupted defragmentation", zap.String("path", name))
	}
	return nil
}

// CreateTemp creates a temporary file next to the database at path.
func CreateTemp(path string) (*os.File, error) { return vfs.CreateTemp(dirAndName(path)) }

// dirAndName returns the directory and the name pattern for a temporary file next to the file at path.
func dirAndName(path string) (dir, pattern string) {
	return filepath.Dir(path), filepath.Base(path) + TempInfix + "*"
}
