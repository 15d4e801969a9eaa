package vfs

import "golang.org/x/sys/unix"

const zfsMagic = 0x2fc12fc1

// OverwritingOf returns how the file at path is overwritten, or InPlace if that is unknown. It ignores the attribute
// that turns off copy-on-write on Btrfs, because the usual reserve is too small for a compaction even then.
func OverwritingOf(path string) Overwriting {
	var st unix.Statfs_t
	if retryInterrupted(func() error { return unix.Statfs(path, &st) }) != nil {
		return InPlace
	}
	switch uint32(st.Type) {
	case zfsMagic:
		return CopiesBlocks
	case unix.BTRFS_SUPER_MAGIC:
		return KeepsExtents
	}
	return InPlace
}
