package backups

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// stuckAfter is the interval at which a running backup is checked for progress.
const stuckAfter = 10 * time.Second

// takeUnlessStuck is like take, but gives up if it makes no progress while the commits of the database fail. A backup
// needs a commit, so it would wait as long as the disk is full. Meanwhile, no other member could start any maintenance.
func (w *Worker) takeUnlessStuck(
	ctx context.Context, settings maintenance.BackupSettings, reason string, report pace.ProgressFunc,
) (*backup.Manifest, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var advanced atomic.Bool
	var stuck error
	var watching sync.WaitGroup
	watching.Go(func() {
		for routine.Sleep(ctx, stuckAfter) == nil {
			if err := w.cfg.Backend.Err(); !advanced.Swap(false) && err != nil {
				stuck = fmt.Errorf("this member cannot commit to its database; check its disk: %w", err)
				cancel(stuck)
			}
		}
	})
	m, err := w.take(ctx, settings, reason, func(phase string, done, total int64) {
		advanced.Store(true)
		if report != nil {
			report(phase, done, total)
		}
	})
	cancel(nil)
	if watching.Wait(); err != nil && stuck != nil {
		return nil, stuck
	}
	return m, err
}
