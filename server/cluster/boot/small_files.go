package boot

import (
	"errors"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/datadir"
)

// renewSmallFiles logs damage to the small files next to the database. It writes a file again if one bit is wrong, or
// if an earlier release has left it without a checksum. This is best effort, because a member must start on a full
// disk. The code that needs a file reports if it cannot be read.
func (b *Boot) renewSmallFiles() {
	files := b.Disk.Files()
	for _, name := range datadir.CheckedFiles() {
		path := filepath.Join(b.dir.Snap, name)
		content, state, err := datadir.ReadChecked(files, path)
		switch {
		case errors.Is(err, datadir.ErrDamaged):
			b.Logger.Warn("ignored a damaged file; check the disk", zap.String("file", path))
			if name == datadir.Founding { // the start replaces the other files
				_ = files.Remove(path)
			}
		case state == datadir.Corrected:
			b.Logger.Warn("corrected a flipped bit in a file; check the disk", zap.String("file", path))
			_ = datadir.WriteChecked(files, path, content)
		case state == datadir.Unchecked:
			_ = datadir.WriteChecked(files, path, content)
		}
	}
}
