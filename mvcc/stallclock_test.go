package mvcc

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A compaction is stalled while a chunk hangs, but not during the configured pause after it.
func TestCompactionStalledFor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		f := newFixture(t, Config{
			CompactionBatchLimit: 1, CompactionSleep: time.Hour,
			OnCompactionPiece: func(CompactionProgress) { <-resume },
		})
		for range 5 {
			f.put("a", "v")
		}
		done, err := f.startCompaction(f.Revision())
		must(t, err)
		time.Sleep(time.Minute)
		if stalled := f.CompactionStalledFor(); stalled < 50*time.Second {
			t.Errorf("stalled for only %v after a minute of hanging", stalled)
		}
		close(resume)
		time.Sleep(time.Minute)
		if stalled := f.CompactionStalledFor(); stalled != 0 || !f.Compacting() {
			t.Errorf("stalled for %v during the pause; compacting: %v", stalled, f.Compacting())
		}
		<-done
		time.Sleep(time.Minute)
		if stalled := f.CompactionStalledFor(); stalled != 0 {
			t.Errorf("stalled for %v after the end", stalled)
		}
	})
}
