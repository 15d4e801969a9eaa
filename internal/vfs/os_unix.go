//go:build unix

package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// OpenShared is like os.OpenFile, for a file that may be renamed or removed while it is open.
func OpenShared(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// LockFile takes a flock(2) lock on an open file, exclusive or shared, without waiting. If another
// process holds the lock, it returns ErrLocked.
func LockFile(f *os.File, exclusive bool) error {
	how := syscall.LOCK_SH | syscall.LOCK_NB
	if exclusive {
		how = syscall.LOCK_EX | syscall.LOCK_NB
	}
	err := retryInterrupted(func() error { return syscall.Flock(int(f.Fd()), how) })
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// UnlockFile releases a lock taken by LockFile. Closing the file is not enough if the process is starting another program at that moment:
// until the program runs, the new process has copies of all descriptors, and these keep the lock.
func UnlockFile(f *os.File) error {
	return retryInterrupted(func() error { return syscall.Flock(int(f.Fd()), syscall.LOCK_UN) })
}

// LockDir locks a directory against other processes that call LockDir, until the lock is closed or
// the process ends. If the directory is already locked, it returns ErrLocked.
func LockDir(name string) (io.Closer, error) {
	d, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	err = LockFile(d, true)
	if err == nil {
		// After Open, the previous owner may have removed the directory, and another process may have created it again. The
		// lock would not exclude that process.
		locked, err1 := d.Stat()
		now, err2 := os.Stat(name)
		if err = errors.Join(err1, err2); err == nil && !os.SameFile(locked, now) {
			err = ErrLocked
		}
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return lockedFile{d}, nil
}

// Map maps a file for reading, from its beginning up to the given size. The caller must release the
// memory with Unmap.
func Map(f *os.File, size int64) ([]byte, error) {
	return syscall.Mmap(int(f.Fd()), 0, int(size), syscall.PROT_READ, syscall.MAP_SHARED)
}

// Unmap releases memory returned by Map.
func Unmap(data []byte) error { return syscall.Munmap(data) }

// Unlinked reports whether an open file has no name any more.
func Unlinked(f *os.File) (bool, error) {
	info, err := f.Stat()
	if errors.Is(err, fs.ErrNotExist) { // on a Windows drive in WSL, the file may only have been renamed
		return false, nil
	}
	if err != nil {
		return false, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0, nil
}

// IsFull reports whether err means that the disk is full, or that the user's disk quota is exhausted.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// IsReadOnly reports whether err means that the file system is read-only.
func IsReadOnly(err error) bool { return errors.Is(err, syscall.EROFS) }
