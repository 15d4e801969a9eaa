//go:build !linux

package dbfile

// bytesInMemory always returns 0, because this system cannot tell whether a part of a memory map is in memory.
func bytesInMemory(uintptr, uintptr) uintptr { return 0 }
