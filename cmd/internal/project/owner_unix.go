//go:build unix

package project

import (
	"os"
	"syscall"
)

// isOwn reports whether a file belongs to the user of this process. It does not follow a symbolic link.
func isOwn(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
