package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The member that executes a restore stalls just before it proposes the command, until the leader has closed its task.
func TestAbandonedRestoreNeverHappens(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second))
		rev := c.Put("k", "old")
		c.WaitApplied()
		leader, slow := c.Leader(), c.Follower()
		stall := func(phase string, _, _ int64) {
			if phase != "commit" {
				return
			}
			c.Partition(slow)
			for leader.OpenTask() != nil {
				time.Sleep(time.Second)
			}
			c.Heal()
			time.Sleep(time.Minute)
			if _, err := leader.Client().Put(t.Context(), "k", "acknowledged"); err != nil {
				t.Error(err)
			}
		}
		_, err := slow.Server().RestoreOnline(t.Context(), restore.Options{ToRevision: rev, Report: stall})
		if err == nil || !strings.Contains(err.Error(), "given up") {
			t.Errorf("the restore has returned %v", err)
		}
		if value, _ := c.Get("k"); value != "acknowledged" {
			t.Errorf("the key has the value %q", value)
		}
	})
}
