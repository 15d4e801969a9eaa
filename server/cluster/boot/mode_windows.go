package boot

import "io/fs"

// othersMayRead always returns false. On Windows, access depends on access control lists, which fs.FileInfo does not contain.
func othersMayRead(fs.FileInfo) bool { return false }
