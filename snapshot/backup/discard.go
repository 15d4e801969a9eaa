package backup

import (
	"os"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// discarder is a Source that can remove a large file at once, and free its space in the background. Without one, a
// verification frees the space of its test restore itself. That takes more than 5 s for each GB while there are
// requests, and the backup is not listed until then.
type discarder interface {
	Discard(path string) error
}

// discardRestored passes the database of the test restore in dir to a discarder. The caller must still remove dir.
//
// The next maintenance task may begin before the space is free, and none needs more than a verification. So the
// database stays in dir unless the disk has verificationBytes free beside it.
func discardRestored(dir string, verificationBytes int64, later discarder) {
	if checkDiskSpace(dir, verificationBytes) != nil {
		return
	}
	// Some file systems keep the name of a removed file while it is open, and dir could then not be removed.
	moved := dir + "0" // still matches scratchPattern
	if os.Rename(restoredFile(dir), moved) == nil && later.Discard(moved) != nil {
		_ = vfs.RemoveGradually(vfs.OS{}, moved) // if this fails too, Tidy removes the file at the next start
	}
}
