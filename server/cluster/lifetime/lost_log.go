package lifetime

import (
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
)

// replaceLog handles a start without --join that has failed because the log is missing, incomplete or damaged. With
// --rebuild-from-peers, the member is readmitted as soon as a majority runs without it. Until then, its files stay.
func (s *Starter) replaceLog(ctx context.Context, cause error) error {
	if !s.Config.RebuildFromPeers {
		return fmt.Errorf("%w. If the others have quorum, --rebuild-from-peers adds this member again", cause)
	}
	var note boot.Note
	err := s.Stopped(s.Options, func(o boot.Options, listen boot.Listen) (err error) {
		note, err = boot.AwaitReadmission(ctx, o, listen, cause)
		return err
	})
	if err != nil {
		return err
	}
	if err := boot.NewDir(s.Config).Prepare(s.Logger); err != nil { // the directory of the log may be missing
		return err
	}
	if err := s.rebuildStopped(ctx, note); err != nil {
		return err
	}
	return s.open(ctx, nil)
}
