//go:build !unix

package vfs

// KeepOwner does nothing on this system, where new files inherit their permissions from the directory.
func KeepOwner(_, _ string) error { return nil }

// InheritOwner does nothing on this system.
func InheritOwner(string) {}
