package maintenance

import (
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A copy of the dense leaves of 0.6.0 is larger than the original. It may replace the file only far from the quota.
func TestDefragmentationKeepsTheRoom(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LogSegments(1<<20))
		m := c.Leader()
		for i := range 25 {
			if err := putMany(t, m, strconv.Itoa(i), 100, 1330); err != nil {
				t.Fatal(err)
			}
		}
		restartWith(t, m, release6Layout)
		before := m.Status().DbSize
		m.SetQuota(before * 5 / 4)
		m.Defrag()
		run := c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		c.Put("k", "v")
		events := c.EventLines(c.Events(0))
		if run.State != schedulepb.Run_SUCCEEDED || strings.Count(events, "the old file stays") != 2 {
			t.Errorf("the file has gone from %d to %d bytes:\n%s", before, m.Status().DbSize, events)
		}
		m.SetQuota(before * 10)
		if m.Defrag(); m.Status().DbSize < before*5/4 {
			t.Errorf("far from the quota, the file has gone from %d to %d bytes", before, m.Status().DbSize)
		}
	})
}
