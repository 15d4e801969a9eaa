package boot

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// spaceRetry is the time between two attempts to open a file on a full disk.
const spaceRetry = time.Second

// awaitSpace calls open until it no longer fails because the disk is full. A restart writes the end of the log and the
// last commit of the database again, and some disks need space even to overwrite data: Btrfs, ZFS and thin volumes. A
// running member waits for space too, so a restart does no harm. A first start and a conversion do not wait.
func (b *Boot) awaitSpace(ctx context.Context, open func() error) error {
	err := open()
	if !vfs.IsFull(err) || b.found == nil || b.offline {
		return err
	}
	b.Logger.Error("the disk is full: the start waits until there is space; free space", zap.Error(err))
	for vfs.IsFull(err) && routine.Sleep(ctx, spaceRetry) == nil {
		err = open()
	}
	return err
}
