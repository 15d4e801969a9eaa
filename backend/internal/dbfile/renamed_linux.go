package dbfile

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// FollowRename keeps the database usable after it was renamed to path. second is another descriptor of the file, and
// fstat is os.File.Stat. No other goroutine may use the database meanwhile.
//
// On a Windows drive in WSL 2 or Docker Desktop, fstat fails for a file that was renamed while it was open
// (https://github.com/microsoft/WSL/issues/8443), and bbolt calls it whenever the file grows. If that is the case,
// FollowRename opens the file again, under the numbers of both descriptors.
//
// The file's lock belongs to bbolt's old descriptor, so a duplicate of it stays open. Unless unlock is nil, the caller
// must call it after closing the database, even if there is an error.
func (db *DB) FollowRename(
	path string, second *os.File, fstat func(*os.File) (fs.FileInfo, error),
) (unlock func() error, err error) {
	if _, err := fstat(db.file); !errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var locked int
	if err := vfs.AwaitDescriptor(func() (err error) {
		locked, err = unix.FcntlInt(db.file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewSyscallError("fcntl", err)
	}); err != nil {
		return nil, err
	}
	unlock = func() error { return closeLocked(os.NewFile(uintptr(locked), path)) }
	return unlock, errors.Join(reopen(db.file, path), reopen(second, path))
}

// reopen opens path under the descriptor of f.
func reopen(f *os.File, path string) error {
	return vfs.AwaitDescriptor(func() error {
		fresh, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer fresh.Close()
		return os.NewSyscallError("dup3", unix.Dup3(int(fresh.Fd()), int(f.Fd()), unix.O_CLOEXEC))
	})
}
