package lifetime

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// LogStall detects that a member cannot write: an operation of its log has been in progress for as long as a request
// may take. It keeps no state, so a stall is no longer reported once the operation has ended, for example right after a
// paused process continues.
//
// A stall counts as a member that is down. /livez and /health?serializable=true pass, because a restart would not
// repair the disk. packaging/monitoring/testdata/unwell.md lists all places that show a stall.
type LogStall struct {
	Self *self.Self
	Boot *boot.Boot
}

// For returns how long the log has been waiting, or 0 unless it is stalled.
func (s LogStall) For() time.Duration {
	return stalledFor(s.Self.Node.LogBusy(), s.Self.Config.RequestTimeout())
}

// Err returns an error while the log is stalled. Health checks show it to anyone, so it does not name the directory.
func (s LogStall) Err() error {
	switch waited := s.For(); {
	case waited == 0:
		return nil
	case s.Boot.LogDisplaced():
		return errors.New("the data directory is gone: if no other member has the data, run " +
			cmdline.Ctl("snapshot save") + " before you stop this one")
	default:
		return fmt.Errorf("the log has been waiting for its disk for %v", waited.Round(time.Second))
	}
}

// Report logs the start and the end of each stall, until ctx ends.
func (s LogStall) Report(ctx context.Context) {
	logger := s.Self.Logger.With(zap.String("wal-dir", boot.NewDir(s.Self.Config).WAL))
	reportStalls(ctx, s.Self.Node.LogBusy, s.Self.Config.RequestTimeout(), logger,
		"the log has stalled, so this member cannot write; check whether its disk hangs or is full",
		"the stall of the log has ended")
}
