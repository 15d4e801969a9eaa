//go:build !unix

package vfs

import "io/fs"

// HasOtherNames returns false, because the information of a file does not have the number of its hard links.
func HasOtherNames(fs.FileInfo) bool { return false }
