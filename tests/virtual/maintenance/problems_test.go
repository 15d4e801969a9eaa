package maintenance

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A member that is cut off from the others reports this quickly, although its calls to the others are not refused but
// remain unanswered.
func TestStatusWithoutLeaderIsQuick(t *testing.T) {
	for name, log := range map[string]cluster.Option{"plain log": plain(), "own log": unchecked()} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Heartbeat(100*time.Millisecond), unchecked(), log)
				m := c.Follower()
				client := m.UpkeepClient()
				c.Partition(m)
				c.Wait("the member to lose its leader", func() bool { return m.Status().Leader == 0 })
				start := time.Now()
				s, err := client.Status(t.Context(), &upkeeppb.StatusRequest{})
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(start); took > 2*time.Second {
					t.Errorf("the answer took %v", took)
				}
				if len(s.Problems) != 1 || !strings.Contains(s.Problems[0], m.Name+" reaches 1 of 3 voters and 2 are needed") {
					t.Errorf("problems: %q", s.Problems)
				}
			})
		})
	}
}
