package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestShrink(t *testing.T) {
	if info, err := os.Stat("/dev/shm"); err == nil && info.Mode().Perm() == 0o777 {
		t.Setenv("GOTMPDIR", "/dev/shm") // in a container, the usual directory is on an overlay
	}
	path := filepath.Join(t.TempDir(), "f")
	f, err := OpenShared(path, os.O_RDWR|os.O_CREATE, 0o600)
	must(t, err)
	defer f.Close()
	must(t, errors.Join(f.Truncate(5*shrinkBytes/2), os.Remove(path)))
	if !isSoleUser(f) {
		t.Skip("this file system does not show who has a file open")
	}
	var sizes []int64
	if err := Shrink(f, func(time.Duration) {
		info, err := f.Stat()
		must(t, err)
		sizes = append(sizes, info.Size())
	}); err != nil {
		t.Fatal(err)
	}
	if len(sizes) != 2 || sizes[0] != 3*shrinkBytes/2 || sizes[1] != shrinkBytes/2 {
		t.Errorf("sizes between the steps: %d", sizes)
	}
}

func TestRemoveAllGently(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dir")
	sub := filepath.Join(dir, "sub")
	must(t, os.MkdirAll(sub, 0o700))
	for name, size := range map[string]int{"small": 1, "large": shrinkBytes + 1, "sub/large": 2 * shrinkBytes} {
		must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o400))
	}
	outside := filepath.Join(t.TempDir(), "outside")
	must(t, errors.Join(os.WriteFile(outside, []byte("kept"), 0o600), os.Symlink(outside, filepath.Join(dir, "link"))))
	must(t, RemoveAllGradually(dir))
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory still exists: %v", err)
	}
	if content, err := os.ReadFile(outside); string(content) != "kept" {
		t.Errorf("the target of a symbolic link changed: %q, %v", content, err)
	}
	if err := RemoveAllGradually(dir); err != nil {
		t.Errorf("removing a missing directory: %v", err)
	}
	if err := RemoveGradually(OS{}, dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("removing a missing file: %v", err)
	}
}

// TestUnlinkWithoutSync checks that a file keeps its content if its removal cannot be made durable, because a power failure can then
// bring its name back.
func TestUnlinkWithoutSync(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dir")
	path := filepath.Join(dir, "f")
	must(t, errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(path, make([]byte, 2*shrinkBytes), 0o600)))
	shrink, err := Unlink(OS{}, path)
	if err := errors.Join(err, os.Remove(dir)); err != nil { // a directory that does not exist cannot be synced
		t.Fatal(err)
	}
	if err := shrink(func(time.Duration) { t.Error("the file was truncated") }); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("shrink: %v", err)
	}
}

func TestRemovalSparesReaders(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	must(t, os.WriteFile(path, make([]byte, 2*shrinkBytes), 0o600))
	f, err := OpenShared(path, os.O_RDONLY, 0)
	must(t, err)
	defer f.Close()
	must(t, RemoveGradually(OS{}, path))
	if n, err := io.Copy(io.Discard, f); n != 2*shrinkBytes {
		t.Errorf("the reader gets %d bytes: %v", n, err)
	}
}

func TestRemovalSparesOtherNames(t *testing.T) {
	for name, link := range map[string]func(string, string) error{"hard": os.Link, "symbolic": os.Symlink} {
		kept, removed := filepath.Join(t.TempDir(), "kept"), filepath.Join(t.TempDir(), "removed")
		must(t, os.WriteFile(kept, make([]byte, 2*shrinkBytes), 0o600))
		must(t, link(kept, removed))
		must(t, RemoveGradually(OS{}, removed))
		if content, err := os.ReadFile(kept); len(content) != 2*shrinkBytes {
			t.Errorf("after the removal of a %s link, the file has %d bytes: %v", name, len(content), err)
		}
	}
}
