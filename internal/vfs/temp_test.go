package vfs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFind(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a[1]")
	if found, err := Find(dir, "*"); err != nil || found != nil {
		t.Errorf("in a directory that does not exist: %v, %v", found, err)
	}
	must(t, os.Mkdir(dir, 0o700))
	for _, name := range []string{"x.tmp.1", "x.tmp.2", "x.tmp", "y.wal", "[x].tmp.3"} {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	for pattern, want := range map[string][]string{
		"x.tmp.*": {"x.tmp.1", "x.tmp.2"}, "*.wal": {"y.wal"}, "[x].tmp.*": {"[x].tmp.3"}, "x.*.tmp": nil, "y*l": {"y.wal"},
	} {
		found, err := Find(dir, pattern)
		for i, path := range found {
			found[i] = filepath.Base(path)
		}
		if err != nil || !slices.Equal(found, want) {
			t.Errorf("%s: found %v, %v; want %v", pattern, found, err, want)
		}
	}
}
