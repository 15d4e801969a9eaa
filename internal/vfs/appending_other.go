//go:build !linux

package vfs

import "os"

// AllocatesAhead returns false on this system.
func AllocatesAhead(*os.File) bool { return false }

// Appending returns f on this system.
func Appending(f Writer) Writer { return f }
