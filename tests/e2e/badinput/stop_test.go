//go:build linux

package badinput

import (
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestStop checks that SIGTERM makes a leader transfer its leadership, and that members can all be stopped at once.
// TestStopNeedsNoElection in tests/cluster checks how long both take.
func TestStop(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, upkeep(t), 3)
	put(t, c.Client(), "k", "v")
	waitLevel(t, c)
	lead := c.Leader()
	lead.Stop()
	mustMatch(t, lead.Output(), `handed over leadership`)
	put(t, c.Without(lead).Client(), "k", "w")

	lead.Restart()
	waitLevel(t, c)
	var all sync.WaitGroup
	for _, m := range c.Members {
		all.Go(m.Stop)
	}
	all.Wait()
	c.Restart()
	if got := get(t, c.Members[2].Client(), "k"); got != "w" {
		t.Errorf("k is %q", got)
	}
}
