package backend

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/simdisk"
)

// syncFunc is a simulated disk that calls a function in place of each sync of a file.
type syncFunc func(*os.File) error

func (s syncFunc) Sync(f *os.File) error { return s(f) }
func (syncFunc) SyncDir(string) error    { return nil }

// After a failed sync, the last commit may be only in the kernel's cache. Open must write it again and sync it before
// it changes anything else, and must fail if it cannot.
func TestOpenMakesTheLastCommitDurable(t *testing.T) {
	b := open(t, Config{})
	put(b, 2, "two")
	closeAndCheck(t, b)
	path, longAgo := b.cfg.Path, time.Unix(1e9, 0)
	before, err := os.ReadFile(path)
	must(t, err)
	must(t, os.Chtimes(path, longAgo, longAgo))
	defer simdisk.Mount(filepath.Dir(path), syncFunc(func(f *os.File) error {
		if info, err := f.Stat(); err != nil || info.ModTime().Equal(longAgo) {
			t.Errorf("nothing was written before the sync: %v", err)
		}
		return syscall.EIO
	}))()
	if b, err = Open(Config{Path: path}); err == nil {
		must(t, b.Close())
	}
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("Open: %v, want the error of the sync", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the file has changed before its last commit was durable: %v", err)
	}
}
