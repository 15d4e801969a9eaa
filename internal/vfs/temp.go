package vfs

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// CreateTemp is like os.CreateTemp, for a file that may be renamed or removed while it is open. The
// pattern must contain one "*", which is replaced with a random number.
func CreateTemp(dir, pattern string) (*os.File, error) {
	for {
		name := filepath.Join(dir, strings.Replace(pattern, "*", strconv.FormatUint(rand.Uint64(), 10), 1))
		f, err := OpenShared(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			InheritOwner(name) // it may replace the database of another user
		}
		if !errors.Is(err, fs.ErrExist) {
			return f, err
		}
	}
}

// Find returns the paths of the files and directories in dir whose names match a pattern for CreateTemp or
// os.MkdirTemp, in the order of their names. Unlike filepath.Glob, it does not interpret special characters
// in dir. If dir does not exist, Find returns nothing.
func Find(dir, pattern string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var found []string
	prefix, suffix, _ := strings.Cut(pattern, "*")
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), prefix); ok && strings.HasSuffix(rest, suffix) {
			found = append(found, filepath.Join(dir, e.Name()))
		}
	}
	return found, err
}

// FindTemp is like Find, but returns only the names that CreateTemp and os.MkdirTemp give: those with a number in place
// of the "*".
func FindTemp(dir, pattern string) ([]string, error) {
	found, err := Find(dir, pattern)
	prefix, suffix, _ := strings.Cut(pattern, "*")
	return slices.DeleteFunc(found, func(path string) bool {
		_, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path)[len(prefix):], suffix), 10, 64)
		return err != nil
	}), err
}
