package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"syscall/js"
)

// This file is for the playground, whose files are in the memory of a browser tab.

// OpenShared is like os.OpenFile, for a file that may be renamed or removed while it is open.
func OpenShared(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

func syncDir(string) error { return nil }

func datasync(*os.File) error { return nil }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }

// FreeBytes returns the free space of the file system, which all members share.
func FreeBytes(string) (int64, error) {
	return int64(js.Global().Get("fs").Call("freeBytes").Int()), nil
}

// flock locks a file as flock(2) does with LOCK_NB. how is "exclusive", "shared" or "unlock".
func flock(f *os.File, how string) error {
	if !js.Global().Get("fs").Call("flock", int(f.Fd()), how).Bool() {
		return ErrLocked
	}
	return nil
}

// LockFile locks an open file, exclusive or shared, without waiting. If the file is locked through another descriptor, it returns ErrLocked.
func LockFile(f *os.File, exclusive bool) error {
	if exclusive {
		return flock(f, "exclusive")
	}
	return flock(f, "shared")
}

// UnlockFile releases a lock taken by LockFile.
func UnlockFile(f *os.File) error { return flock(f, "unlock") }

// LockDir locks a directory until the lock is closed. If the directory is already locked, it returns ErrLocked.
func LockDir(name string) (io.Closer, error) {
	d, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if err := LockFile(d, true); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return lockedFile{d}, nil
}

// Map returns a copy of the beginning of a file. Unlike a memory map, it does not show later changes.
func Map(f *os.File, size int64) ([]byte, error) {
	data := make([]byte, size)
	if _, err := f.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return data, nil
}

// Unmap releases memory returned by Map.
func Unmap([]byte) error { return nil }

// Unlinked reports whether an open file has no name any more.
func Unlinked(f *os.File) (bool, error) {
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0, nil
}

// IsFull reports whether err means that the disk is full.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) }

// IsReadOnly reports whether err means that the file system is read-only.
func IsReadOnly(err error) bool { return errors.Is(err, syscall.EROFS) }
