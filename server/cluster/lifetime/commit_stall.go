package lifetime

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
)

// CommitStall is like LogStall, for a commit of the database that hangs or keeps failing. No client waits for a commit,
// so the member serves, and passes its health checks, until its batches are full, or its WAL crowds a small disk.
type CommitStall struct {
	Backend *backend.Backend
	Limit   time.Duration // the timeout of requests
}

// For returns how long the commit has been waiting, or 0 unless it is stalled.
func (s CommitStall) For() time.Duration { return stalledFor(s.Backend.CommitBusy(), s.Limit) }

// Err returns an error while the commit is stalled.
func (s CommitStall) Err() error {
	waited := s.For()
	if waited == 0 {
		return nil
	}
	if err := s.Backend.Err(); err != nil {
		return fmt.Errorf("commits of the database have been failing for %v: %w", waited.Round(time.Second), err)
	}
	return fmt.Errorf("a commit of the database has been waiting for its disk for %v", waited.Round(time.Second))
}

// Blocked returns an error while a stall keeps the member from applying entries. Health checks show it to anyone, so it
// omits the cause, which may name a file. awaitsRecord is the result of raftnode.Node.AwaitsRecord.
func (s CommitStall) Blocked(awaitsRecord bool) error {
	if waited := s.For(); waited > 0 && (awaitsRecord || s.Backend.BatchesFull()) {
		return fmt.Errorf("this member cannot apply entries, because its database has not committed for %v",
			waited.Round(time.Second))
	}
	return nil
}

// Report logs the start and the end of each stall, until ctx ends.
func (s CommitStall) Report(ctx context.Context, logger *zap.Logger) {
	reportStalls(ctx, s.Backend.CommitBusy, s.Limit, logger,
		"a commit of the database has stalled; check whether its disk hangs, fails or is full",
		"the stall of the commit has ended")
}
