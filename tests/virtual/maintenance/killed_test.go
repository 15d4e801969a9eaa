package maintenance

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The task of a killed member ends when the member has restarted, or soon after its lease.
func TestTaskOfAKilledMemberEndsSoon(t *testing.T) {
	for restarts, limit := range map[bool]time.Duration{true: 5 * time.Second, false: 40 * time.Second} {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, unchecked())
			leader, victim := c.Leader(), c.Follower()
			victim.SlowDisk(time.Second)
			if _, err := leader.UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{
				Kind: schedulepb.Kind_DEFRAG, Members: []uint64{victim.Server().ID()},
			}); err != nil {
				t.Fatal(err)
			}
			c.Wait("the task to begin", func() bool { return leader.OpenTask().GetReports() > 0 })
			task := leader.OpenTask().Sequence
			victim.Kill()
			victim.SlowDisk(0)
			if restarts {
				victim.Restart()
			}
			c.WaitFor(limit, "the task to end", func() bool { return leader.OpenTask().GetSequence() != task })
		})
	}
}
