package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// writeTo creates the file at path with the output of write, either completely or not at all. If there is a pipe or a
// device at path, the output goes directly into it instead.
func writeTo(fsys vfs.FS, path string, write func(io.Writer) error) error {
	info, err := fsys.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return fmt.Errorf("%s is a directory; use the name of a file in it", path)
	case err == nil && !info.Mode().IsRegular():
		return writeInto(fsys, path, info.Mode(), write)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if _, real := fsys.(vfs.OS); real {
		path = followLinks(path)
		if isInUse(path) {
			return fmt.Errorf("%s is the database of a running member; save the snapshot under another name", path)
		}
	}
	part := path + partSuffix
	lock, err := fsys.Lock(part)
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another snapshot is being saved to %s; wait for its end, or use another name", path)
	}
	if err == nil { // some network file systems have no locks
		defer lock.Close()
	}
	return vfs.WriteDurably(vfs.Lenient{FS: fsys}, part, path, write)
}

// isInUse reports whether a process has locked the file at path for writing, as Upkeep and etcd lock their databases.
func isInUse(path string) bool {
	f, err := vfs.OpenShared(path, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	if err = vfs.LockFile(f, false); err == nil {
		_ = vfs.UnlockFile(f) // if this fails, closing releases the lock
	}
	return errors.Is(err, vfs.ErrLocked)
}

// writeInto writes into a pipe or a device.
func writeInto(fsys vfs.FS, path string, mode fs.FileMode, write func(io.Writer) error) error {
	f, err := fsys.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = write(f)
	if disk := mode&fs.ModeDevice != 0 && mode&fs.ModeCharDevice == 0; disk && err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%w; %s has received only a part of the snapshot", err, path)
	}
	return nil
}

// followLinks returns the path that a symbolic link leads to. There need not be a file at this path.
func followLinks(path string) string {
	for {
		to, err := os.Readlink(path)
		if err != nil {
			return path // not a link; the loop always gets here, because writeTo has refused links that form a cycle
		}
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(path), to)
		}
		path = to
	}
}
