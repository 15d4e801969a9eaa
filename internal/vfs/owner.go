package vfs

import (
	"io/fs"
	"os"
)

// Inheriting is OS for a data directory. If root creates a file, it belongs to the owner of its directory at once. So a
// service can still start after an operator has run its member with sudo, even if that process was killed.
type Inheriting struct{ OS }

func (i Inheriting) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := i.OS.OpenFile(name, flag, perm)
	if err == nil && flag&os.O_CREATE != 0 {
		InheritOwner(name)
	}
	return f, err
}

func (i Inheriting) Create(name string) (File, error) {
	return i.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
}

func (i Inheriting) MkdirAll(name string, perm fs.FileMode) error {
	_, missing := i.Stat(name)
	err := i.OS.MkdirAll(name, perm)
	if err == nil && missing != nil {
		InheritOwner(name)
	}
	return err
}
