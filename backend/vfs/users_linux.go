package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// isSoleUser reports whether the file is known to be open only through f. Linux grants a write lease only then. Some
// file systems have no leases.
func isSoleUser(f *os.File) bool {
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
