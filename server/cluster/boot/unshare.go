package boot

import (
	"os"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// unshareDatabase separates the database from a copy that an operator has made with cp. On XFS, the two share their
// blocks, so each page that a compaction overwrites would take space that the reserve does not cover.
//
// It does nothing unless the disk has room for this, and never keeps the member from starting.
func (b *Boot) unshareDatabase() {
	f, err := vfs.OpenShared(b.dir.DB, os.O_WRONLY, 0)
	if err != nil {
		return // a new member has no database yet, and backend.Open reports all other errors
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && reserve.Measured(b.Disk.Free(b.dir.Snap)) >= reserve.ForCopy(info.Size()) {
		err = vfs.Unshare(f, info.Size())
	}
	if err != nil {
		b.Logger.Warn("the database may still share its blocks with a copy", zap.Error(err))
	}
}
