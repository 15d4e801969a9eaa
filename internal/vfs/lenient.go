package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// IsRefused reports whether err means that the process lacks a permission, or the file system a feature. It is false
// for errors of the disk. EINVAL is the answer of file systems that cannot sync a directory, and of a user namespace
// for an owner that it does not know. Of joined errors, all must be refusals.
func IsRefused(err error) bool {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		return !slices.ContainsFunc(joined.Unwrap(), func(part error) bool { return !IsRefused(part) })
	}
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL)
}

// Lenient is an FS that syncs a directory only if it may. It is for the directories of an operator, which may allow
// writing, but not the reading that a sync needs. Never use it for a WAL or a database.
type Lenient struct{ FS }

func (l Lenient) SyncDir(name string) error {
	if err := l.FS.SyncDir(name); !IsRefused(err) {
		return err
	}
	return nil
}
