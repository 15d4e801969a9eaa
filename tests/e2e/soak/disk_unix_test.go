//go:build unix

package soak

import (
	"io/fs"
	"syscall"
)

// diskBytes returns the disk space that a file occupies.
func diskBytes(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }
