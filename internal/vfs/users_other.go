//go:build !linux

package vfs

import "os"

// isSoleUser returns false, because this system does not show whether the file is open elsewhere.
func isSoleUser(*os.File) bool { return false }
