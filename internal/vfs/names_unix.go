//go:build unix

package vfs

import (
	"io/fs"
	"syscall"
)

// HasOtherNames reports whether a file has hard links. Its removal then frees no space.
func HasOtherNames(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink > 1
}
