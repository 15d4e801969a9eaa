package soak

import "io/fs"

// diskBytes returns the length of a file.
func diskBytes(info fs.FileInfo) int64 { return info.Size() }
