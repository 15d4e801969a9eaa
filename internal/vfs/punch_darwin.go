package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// MakeHole frees the disk space of whole blocks of a file, which then read as zeros. The file keeps its size.
func MakeHole(f *os.File, offset, length int64) error {
	hole := unix.Fstore_t{Offset: offset, Length: length} // begins with the same layout as fpunchhole_t
	return os.NewSyscallError("fcntl", retryInterrupted(func() error {
		return unix.FcntlFstore(f.Fd(), unix.F_PUNCHHOLE, &hole)
	}))
}

// MakesHoles reports whether MakeHole frees space in f.
func MakesHoles(f *os.File) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &st) == nil && unix.ByteSliceToString(st.Fstypename[:]) == "apfs"
}
