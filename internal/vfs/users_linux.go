package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// isSoleUser reports whether the file is known to be open only through f. Linux grants a write lease only then.
func isSoleUser(f *os.File) bool {
	if !leaseSeesAllUsers(f) {
		return false
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}

// leaseSeesAllUsers reports whether f is on a file system that is known to store its files itself. Others, such as
// overlayfs, FUSE and NFS, may grant a lease while the file is open in the layer below them, or on another machine.
func leaseSeesAllUsers(f *os.File) bool {
	var st unix.Statfs_t
	if retryInterrupted(func() error { return unix.Fstatfs(int(f.Fd()), &st) }) != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC,
		unix.TMPFS_MAGIC, zfsMagic:
		return true
	}
	return false
}
