//go:build !linux

package dbfile

// inMemory always returns false, because this system cannot tell whether a part of a memory map is in memory.
func inMemory(uintptr, uintptr) bool { return false }
