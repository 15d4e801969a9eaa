//go:build unix || js

package boot

import "io/fs"

// othersMayRead reports whether the permissions of a directory differ from DirMode.
func othersMayRead(info fs.FileInfo) bool { return info.Mode().Perm() != DirMode }
