package repair

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// recheckPause is the pause before a check is repeated, as a multiple of its duration. It is at least a minute.
const recheckPause = 10

// check reads the whole database after the start, and once per interval of the policy. The backend records the result.
//
// A check is repeated if it has failed, and while there is damage that can end: a read may have been wrong and not the
// file, or a compaction may have deleted the damaged changes.
func (h *Healer) check(ctx context.Context) {
	store := h.cfg.Self.Store
	for verify := store.CompleteCheck; ; verify = store.Verify {
		began := time.Now()
		err := verify(ctx)
		ended := time.Now()
		failed := err != nil && !errors.Is(err, backend.ErrCorrupt)
		if failed && ctx.Err() == nil {
			h.cfg.Self.Logger.Warn("could not check the database", zap.Error(err))
		}
		for due := false; !due; {
			if routine.Sleep(ctx, time.Minute) != nil {
				return
			}
			interval, paused := h.cluster.CheckInterval(), time.Since(ended)
			inDoubt := failed || h.damage() != nil && !h.cfg.Self.Backend.Condemned()
			due = interval > 0 && paused >= interval || inDoubt && paused >= recheckPause*ended.Sub(began)
		}
	}
}
