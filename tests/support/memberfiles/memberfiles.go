// Package memberfiles reads and copies the files of real members. It skips the unused parts of log segments, which are
// most of a data directory in a test.
package memberfiles

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Read returns the content of a file, possibly without some of the zeroes at its end.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	f, err := vfs.OS{}.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var content []byte
	if end, ok := vfs.DataEnd(f); ok {
		content = make([]byte, end)
		_, err = io.ReadFull(f, content)
	} else {
		content, err = io.ReadAll(f)
	}
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// Copy copies a directory with the permissions of its files. The directory to may exist.
func Copy(t testing.TB, from, to string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		target := filepath.Join(to, name)
		if entry.IsDir() {
			return os.MkdirAll(target, info.Mode().Perm())
		}
		return errors.Join(os.WriteFile(target, Read(t, filepath.Join(from, name)), info.Mode().Perm()), os.Truncate(target, info.Size()))
	})
	if err != nil {
		t.Fatal(err)
	}
}
