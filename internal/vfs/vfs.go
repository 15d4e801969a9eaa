package vfs

import (
	"errors"
	"io"
	"io/fs"
)

// ErrLocked is returned by FS.Lock if the file is already locked.
var ErrLocked = errors.New("vfs: file is locked")

// FS is a tree of files. It may be used by several goroutines at once. Paths may use slashes or the
// separator of the system, and are cleaned. Errors match fs.ErrNotExist, fs.ErrExist and so on,
// like those of package os.
type FS interface {
	// OpenFile opens a file with the flags of package os, such as os.O_RDWR|os.O_CREATE.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	// Create creates or truncates a file for reading and writing, with mode 0600.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// Rename renames a file and atomically replaces newname if it exists. The change is durable
	// after a SyncDir of both directories.
	Rename(oldname, newname string) error
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a file or a directory with its content. It is not an error if name does not exist.
	RemoveAll(name string) error
	MkdirAll(name string, perm fs.FileMode) error
	// ReadDir returns the entries of a directory, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the entries of a directory durable.
	SyncDir(name string) error
	// Lock takes an exclusive advisory lock on a file, which it creates if necessary. It does not
	// wait: if the file is already locked, it returns ErrLocked. Closing the result releases the lock.
	Lock(name string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may be called concurrently. Read, Write and Seek must
// not be called concurrently, because they share one offset.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	io.WriterAt
	io.Seeker
	io.Closer
	// Name returns the path that the file was opened with.
	Name() string
	Stat() (fs.FileInfo, error)
	Truncate(size int64) error
	// Preallocate reserves disk space up to size. If the file is shorter, it is extended with zeros;
	// it is never truncated. If the file system cannot reserve space, the file is only extended.
	Preallocate(size int64) error
	// Sync makes the data and all metadata of the file durable.
	Sync() error
	// Datasync makes the data of the file durable, and only the metadata that is needed to read the
	// data back, such as the size.
	Datasync() error
}

// Writer is the part of a File, or of an os.File, that writes.
type Writer interface {
	io.Writer
	io.WriterAt
}

// ReadFile returns the content of a file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// Exists reports whether name exists. Any error other than fs.ErrNotExist is returned.
func Exists(fsys FS, name string) (bool, error) {
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
