package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// ErrNoRoom is returned if the disk has too little free space for a restore.
var ErrNoRoom = errors.New("backup: not enough disk space")

// checkDiskSpace returns an error if the disk of dir lacks the needed space. dir may not exist yet.
func checkDiskSpace(dir string, needed int64) error {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for ; absolute != filepath.Dir(absolute); absolute = filepath.Dir(absolute) {
		if _, err := os.Stat(absolute); err == nil {
			break
		}
	}
	free, err := vfs.FreeBytes(absolute)
	if err != nil {
		return err
	}
	if needed += reserve.Restore; free < needed { // a member may use the same disk
		return fmt.Errorf("%w: restoring into %s needs %s, but only %s are free", ErrNoRoom, dir,
			humanize.IBytes(uint64(needed)), humanize.IBytes(uint64(free)))
	}
	return nil
}
