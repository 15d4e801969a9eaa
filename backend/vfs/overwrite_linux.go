package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

const (
	zfsMagic = 0x2fc12fc1
	// noCopyOnWrite is FS_NOCOW_FL, the attribute that `chattr +C` sets.
	noCopyOnWrite = 0x00800000
)

// OverwritingOf returns how the file at path is overwritten, or InPlace if that is unknown.
func OverwritingOf(path string) Overwriting {
	var st unix.Statfs_t
	if retryInterrupted(func() error { return unix.Statfs(path, &st) }) != nil {
		return InPlace
	}
	switch kind := uint32(st.Type); {
	case kind == zfsMagic:
		return CopiesBlocks
	case kind == unix.BTRFS_SUPER_MAGIC && !hasAttribute(path, noCopyOnWrite):
		return KeepsExtents
	}
	return InPlace
}

func hasAttribute(path string, attribute uint32) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	attributes, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return err == nil && attributes&attribute != 0
}
