package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/simdisk"
)

// OS is the real file system.
type OS struct{}

var _ FS = OS{}

func (OS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := OpenShared(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (o OS) Create(name string) (File, error) {
	return o.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
}

func (o OS) Open(name string) (File, error) { return o.OpenFile(name, os.O_RDONLY, 0) }

func (OS) Rename(oldname, newname string) error         { return os.Rename(oldname, newname) }
func (OS) Remove(name string) error                     { return os.Remove(name) }
func (OS) RemoveAll(name string) error                  { return os.RemoveAll(name) }
func (OS) MkdirAll(name string, perm fs.FileMode) error { return os.MkdirAll(name, perm) }
func (OS) ReadDir(name string) ([]fs.DirEntry, error)   { return os.ReadDir(name) }
func (OS) Stat(name string) (fs.FileInfo, error)        { return os.Stat(name) }

// SyncDir syncs a directory. If no file descriptor is available, it waits for one instead of failing,
// because the caller has usually renamed a file already and cannot undo that.
func (OS) SyncDir(name string) error {
	if d := simdisk.Of(name); d != nil {
		return d.SyncDir(name)
	}
	return AwaitDescriptor(func() error { return syncDir(name) })
}

// Lock takes a lock that belongs to the open file. A second Lock therefore fails even in the same
// process. The system releases the lock when the process ends.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := OpenShared(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := LockFile(f, true); err != nil {
		f.Close()
		return nil, &fs.PathError{Op: "lock", Path: name, Err: err}
	}
	return lockedFile{f}, nil
}

// lockedFile is a file that is unlocked before it is closed; see UnlockFile.
type lockedFile struct{ *os.File }

func (f lockedFile) Close() error {
	_ = UnlockFile(f.File) // if this fails, closing releases the lock
	return f.File.Close()
}

type osFile struct{ *os.File }

func (f osFile) Sync() error { return simdisk.Sync(f.File, (*os.File).Sync) }

func (f osFile) Datasync() error {
	if err := retryInterrupted(func() error { return simdisk.Sync(f.File, datasync) }); err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

func (f osFile) Preallocate(size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() >= size {
		return nil
	}
	err = retryInterrupted(func() error { return allocate(f.File, size) })
	if errors.Is(err, errors.ErrUnsupported) {
		return f.Truncate(size)
	}
	if err != nil {
		return &fs.PathError{Op: "fallocate", Path: f.Name(), Err: err}
	}
	return nil
}

func retryInterrupted(fn func() error) error {
	for {
		if err := fn(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// SizeOfFiles returns the size of the files below dir whose names count, or of all if counts is nil. It skips those
// that it cannot read.
func SizeOfFiles(dir string, counts func(name string) bool) (sum int64) {
	dir += string(filepath.Separator) // it may be a link
	_ = filepath.WalkDir(dir, func(_ string, f fs.DirEntry, err error) error {
		if err == nil && !f.IsDir() && (counts == nil || counts(f.Name())) {
			if info, err := f.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
