package pace

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestDiskReadsFollowTheDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var reads DiskReads
		blocks, samples := int64(0), 0
		expect := func(when string, want bool) {
			t.Helper()
			if got := reads.recent(func() int64 { samples++; return blocks }); got != want {
				t.Errorf("%s: recent is %v", when, got)
			}
		}
		expect("before the first read", false)
		blocks += 8
		expect("before the next sample", false)
		time.Sleep(diskSampleInterval)
		expect("after a read", true)
		expect("until the next sample", true)
		time.Sleep(diskSampleInterval)
		expect("after an interval without reads", false)
		if samples != 3 {
			t.Errorf("there were %d samples in two intervals, want 3", samples)
		}
	})
}
