package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteDurably creates or replaces the file at path with the content that the function write
// produces. The change is atomic and durable, even if the power fails.
//
// The content is first written to a file with the name temp, which must be an unused name in the
// same directory. If WriteDurably returns an error, this file does not exist, and the file at path is
// unchanged. There is one exception: if only the last sync has failed, a file that existed at path has
// the new content, and after a power failure the old or the new one.
func WriteDurably(fsys FS, temp, path string, write func(io.Writer) error) error {
	f, err := fsys.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = write(NewWriteBackWriter(f))
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = RenameDurably(fsys, temp, path)
	}
	if err != nil {
		return errors.Join(err, fsys.RemoveAll(temp))
	}
	return nil
}

// WriteFile creates or replaces the file at path with the given content, atomically and
// durably. For temp, see WriteDurably.
func WriteFile(fsys FS, temp, path string, content []byte) error {
	return WriteDurably(fsys, temp, path, func(f io.Writer) error {
		_, err := f.Write(content)
		return err
	})
}

// RenameDurably renames a file or directory whose content is already synced, and then syncs the new
// parent directory.
//
// Until this sync has succeeded, a power failure can leave either name. If the sync fails,
// RenameDurably therefore undoes the rename, so that the caller can remove oldname. Only if the rename
// has replaced a file, the new one stays, because the old one cannot be brought back.
//
// After an error, a power failure can still leave either name. The next start must accept both.
func RenameDurably(fsys FS, oldname, newname string) error {
	_, err := fsys.Stat(newname)
	replaces := !errors.Is(err, fs.ErrNotExist)
	if err := fsys.Rename(oldname, newname); err != nil {
		return err
	}
	dir := filepath.Dir(newname)
	err = fsys.SyncDir(dir)
	if err == nil || replaces {
		return err
	}
	if undo := fsys.Rename(newname, oldname); undo != nil {
		return errors.Join(err, undo)
	}
	_ = fsys.SyncDir(dir) // if this fails too, the caller already gets an error
	return err
}
