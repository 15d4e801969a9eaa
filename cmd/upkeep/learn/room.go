package learn

import (
	"fmt"
	"os"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// bytesOfMember is the disk space reserved for each member. Most of it is for two segments of its log.
const bytesOfMember = 192 << 20

// newDir creates the directory of a lab, and checks that the disk has room for this number of members.
func newDir(members int) (string, error) {
	dir, err := os.MkdirTemp("", "upkeep-learn-")
	if err != nil {
		return "", fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	if err := checkRoom(dir, int64(members)*bytesOfMember); err != nil {
		os.Remove(dir)
		return "", err
	}
	return dir, nil
}

func checkRoom(dir string, needed int64) error {
	// If the free space cannot be determined, start the members anyway.
	if free, err := vfs.FreeBytes(dir); err == nil && free < needed {
		return fmt.Errorf("%s has only %s of free space, but this lab needs %s; set TMPDIR to a directory with more space",
			os.TempDir(), humanize.IBytes(uint64(free)), humanize.IBytes(uint64(needed)))
	}
	return nil
}
