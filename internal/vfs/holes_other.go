//go:build !linux

package vfs

// DataEnd has no result on this system.
func DataEnd(File) (end int64, ok bool) { return 0, false }
