package backend

import (
	"context"

	"go.uber.org/zap"
)

// The defragmentations of releases up to 0.6.0 wrote leaves that bbolt splits as soon as they lose a key. The parts may
// need almost twice the pages, so the first compaction of such a file makes it larger. bbolt has no way to delete
// without splitting, and the changes cannot stay, because etcd would count their versions.
//
// A copy has no such leaves. So once the splits have made the file larger than its copy, and the quota is near, the
// compaction makes this copy before it continues. That happens at most once to a file, and needs no task, because tasks
// may be waiting for the compaction.

// repackShare is the part of the quota from which a file is copied.
const repackShare = 0.75

// repack is called after a piece has split leaves, and has made the file grow.
func (b *Backend) repack(ctx context.Context) {
	sizes := b.Sizes()
	if quota := b.cfg.Quota(); quota <= 0 || float64(sizes.File) < repackShare*float64(quota) {
		return
	}
	if size, err := b.copyBytes(ctx); err != nil || size > sizes.File {
		return
	}
	result, err := b.Defrag(ctx, DefragOptions{})
	if err != nil {
		b.cfg.Logger.Warn("could not repack a file that an earlier release has defragmented; "+
			"the compaction continues, and makes it larger", zap.Error(err))
		return
	}
	b.cfg.Logger.Info("repacked a file that an earlier release has defragmented, so that compactions do not enlarge it",
		zap.Int64("size-before-bytes", result.SizeBefore), zap.Int64("size-after-bytes", result.SizeAfter))
}
