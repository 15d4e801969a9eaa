package dbfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// LockDir locks a directory against other processes; see backend.LockDir.
func LockDir(path string) (lock io.Closer, err error) {
	err = awaitLock(path, func() error { lock, err = vfs.LockDir(path); return err })
	return lock, err
}

// lockWait is the maximum time to wait for a lock. It is long enough for a previous process that is just exiting.
const lockWait = time.Second

func awaitLock(path string, try func() error) error {
	for deadline := time.Now().Add(lockWait); ; time.Sleep(lockRetry) {
		err := try()
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, vfs.ErrLocked):
			return &os.PathError{Op: "lock", Path: path, Err: err}
		case time.Now().After(deadline):
			return lockOwner(path)
		}
	}
}

// openLocked opens a database file with O_RDWR or O_RDONLY and takes the lock that bbolt would take.
// No other process can then change the file until the caller closes it.
//
// While openLocked waits for the lock, another process may replace the file, for example at the end
// of a defragmentation. openLocked then opens the new file. If another process keeps the lock, the
// error is a *LockedError.
func openLocked(path string, flag int) (*os.File, error) {
	for {
		if err := putBack(path); err != nil {
			return nil, err
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file (mode %s)", path, info.Mode())
		}
		var f *os.File
		err := vfs.AwaitDescriptor(func() (err error) { f, err = vfs.OpenShared(path, flag, 0); return err })
		if err != nil {
			return nil, err
		}
		err = awaitLock(path, func() error { return vfs.LockFile(f, flag == os.O_RDWR) })
		have, err1 := f.Stat()
		want, err2 := os.Stat(path)
		if err := errors.Join(err, err1, err2); err != nil {
			return nil, errors.Join(err, closeLocked(f))
		}
		if os.SameFile(have, want) {
			return f, nil
		}
		if err := f.Close(); err != nil {
			return nil, err
		}
	}
}

// unlock releases the lock of a file that is about to be closed. See vfs.UnlockFile for the reason.
func unlock(f *os.File) {
	_ = vfs.UnlockFile(f) // if this fails, the file is not locked, or closing it releases the lock
}

func closeLocked(f *os.File) error {
	unlock(f)
	return f.Close()
}

// lockRetry is the interval between attempts to take a lock.
const lockRetry = 50 * time.Millisecond

// CheckUnlocked fails if etcd has one of the segments of a log open; see backend.CheckUnlocked.
func CheckUnlocked(paths []string) error {
	for _, path := range paths {
		f, err := vfs.OpenShared(path, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		err = trySegment(f)
		closeLocked(f)
		if errors.Is(err, vfs.ErrLocked) {
			return lockOwner(path)
		}
	}
	return nil
}

// lockOwner returns a *LockedError that names the process holding the lock, if the system reveals it.
func lockOwner(path string) error {
	pid, command := ownerOf(path)
	return &LockedError{Path: path, PID: pid, Command: command}
}

// ErrLocked matches every LockedError.
var ErrLocked = errors.New("backend: file is locked by another process")

// LockedError reports that a file could not be opened because another process holds its lock. PID
// is 0 if that process could not be determined.
type LockedError struct {
	Path    string
	PID     int
	Command string
}

func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("backend: %s is locked by another process", e.Path)
	}
	return fmt.Sprintf("backend: %s is locked by process %d (%s)", e.Path, e.PID, e.Command)
}

func (e *LockedError) Is(target error) bool { return target == ErrLocked }
