package maintainer

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A task that waits for a long compaction must not count as hanging, unless the compaction stands still.
func TestTaskAdvancesWithTheCompaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w, done := workers{jobs: &Jobs{}}, make(chan struct{})
		job := w.jobs.Start(JobCompaction, "delete", zap.NewNop())
		go func() {
			defer close(done)
			for deleted := range int64(10) {
				job.Report("delete", deleted+1, 100)
				time.Sleep(30 * time.Second)
			}
		}()
		advances := 0
		ctx := pace.Observe(t.Context(), func() { advances++ })
		if err := w.awaitDeletion(ctx, done, func() int64 { return 0 }); err != nil || advances != 10 {
			t.Errorf("the task has advanced %d times, want 10 (%v)", advances, err)
		}
	})
}
