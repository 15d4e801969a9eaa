//go:build linux || darwin

package vfs

import (
	"io/fs"
	"syscall"
)

// AllocatedBytes returns the size of a file without its holes.
func AllocatedBytes(info fs.FileInfo) int64 {
	const blockBytes = 512 // on all file systems
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return min(info.Size(), stat.Blocks*blockBytes)
	}
	return info.Size()
}
