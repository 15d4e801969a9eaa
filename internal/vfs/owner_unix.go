//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// KeepOwner is called after files were written into a data directory. If this process runs as root, KeepOwner gives
// them to the owner of the directory, because the member usually runs as that user.
//
// It changes only the folders that a member creates. If the directory is a mount point, other files in it may belong to
// the system.
func KeepOwner(dataDir, walDir string) (err error) {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, part := range []string{"member", "safety", "fixtures"} {
		err = errors.Join(err, changeOwner(dataDir, part))
	}
	if walDir != "" {
		err = errors.Join(err, changeOwner(walDir, "."))
	}
	return err
}

// changeOwner gives the files that belong to root in dir/part to the owner of dir. This user can modify dir at the same
// time, so changeOwner does not follow links, and skips files that have hard links.
func changeOwner(dir, part string) error {
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if opened, err := root.Stat("."); err != nil || !os.SameFile(info, opened) {
		return err // dir was replaced in the meantime
	}
	return fs.WalkDir(root.FS(), part, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		info, err := root.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		file := info.Sys().(*syscall.Stat_t)
		if file.Uid != 0 || !d.IsDir() && (!d.Type().IsRegular() || file.Nlink > 1) {
			return nil
		}
		if err := root.Lchown(path, int(owner.Uid), int(owner.Gid)); err != nil {
			return err
		}
		// In a container, root may be allowed to give a file away, but not to use it afterwards.
		if err := unix.Access(filepath.Join(dir, path), unix.R_OK|unix.W_OK); errors.Is(err, fs.ErrPermission) {
			return errors.Join(fmt.Errorf("root would lose access to %s: %w", path, err),
				root.Lchown(path, 0, int(file.Gid)))
		}
		return nil
	})
}

// InheritOwner gives a file or folder that root has just created to the owner of the directory that contains it. This
// is best effort, because root may lack the right to do so, as in a container.
func InheritOwner(path string) {
	if os.Geteuid() == 0 {
		_ = changeOwner(filepath.Dir(path), filepath.Base(path))
	}
}
