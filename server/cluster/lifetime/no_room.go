package lifetime

import (
	"context"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
)

// NoRoomError stops a member that gives up its database for lack of room. It matches selfcheck.ErrStartAgain.
type NoRoomError struct {
	Held uint64 // a quorum of the other members has applied the log up to this index
}

func (NoRoomError) Unwrap() error { return selfcheck.ErrStartAgain }
func (NoRoomError) Error() string {
	return "the disk is full, but the database of another member fits in place of this one's; " +
		"the member starts again to copy it"
}

// replaceGivenUp copies the database of another member, because this one has given up its own. note is that of the last
// run, or nil. Nothing else can bring the member back, so it needs no flag, and waits for space for any time.
func (s *Starter) replaceGivenUp(ctx context.Context, note *boot.Note) error {
	dir := boot.NewDir(s.Config)
	if s.Config.ForceNewCluster {
		return dir.TakeBack(s.Disk.Files())
	}
	wanted := boot.Note{Reason: "this member has given up its database, because its disk was full", Automatic: true}
	if note != nil {
		wanted.Index, wanted.Promote = note.Index, note.Promote
	}
	for {
		err := s.rebuildStopped(ctx, wanted)
		if !vfs.IsFull(err) || routine.Sleep(ctx, roomInterval) != nil {
			return err
		}
		if !dir.HasGivenUp() { // only the note was left to do
			return nil
		}
		s.Logger.Warn("the disk had no room to install the database; trying again", zap.Error(err))
	}
}
