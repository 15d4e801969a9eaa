package healing

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// check reads the whole database after the start, and once per interval of the policy. The backend records the result.
// A damaged member also does so after each compaction, which may have deleted the damaged changes.
func (h *Healer) check(ctx context.Context) {
	store := h.cfg.State.Store
	for err := store.CompleteCheck(ctx); ctx.Err() == nil; err = store.Verify(ctx) {
		if err != nil && !errors.Is(err, backend.ErrCorrupt) {
			h.cfg.Logger.Warn("could not check the database", zap.Error(err))
		}
		last, compacted := time.Now(), store.CompactRevision()
		for due := false; !due; {
			if routine.Sleep(ctx, time.Minute) != nil {
				return
			}
			interval := h.cluster.CheckInterval()
			due = interval > 0 && time.Since(last) >= interval ||
				h.damage() != nil && store.CompactRevision() != compacted && !store.Compacting()
		}
	}
}
