package dbfile

import (
	"cmp"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// ownerOf returns the process that has a file open. The PID is 0 if none is found.
func ownerOf(path string) (pid int, command string) {
	pid, command = vfs.Holder("--", path)
	return pid, cmp.Or(command, "unknown")
}
