//go:build linux

package badinput

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// electionTimeout is long, so that an election is clearly distinguishable from the delays of a busy machine.
const electionTimeout = 15 * time.Second

// TestStop checks that a leader that is stopped transfers its leadership, so that clients need not wait for an
// election. Members that are all stopped at once must not wait for each other.
func TestStop(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, upkeep(t), 3, fmt.Sprint("--election-timeout=", electionTimeout.Milliseconds()))
	put(t, c.Client(), "k", "v")
	waitLevel(t, c)
	lead := c.Leader()

	stopped := time.Now()
	lead.Stop()
	rest := c.Without(lead)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := rest.Members[0].Client().Put(ctx, "k", "w"); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(stopped); took > electionTimeout/2 {
		t.Errorf("the next write succeeded only %v after the leader was stopped: leadership was not transferred", took)
	}
	mustMatch(t, lead.Output(), `handed over leadership`)

	lead.Restart()
	waitLevel(t, c)
	for range 3 {
		c.Leader()
		var all sync.WaitGroup
		start := time.Now()
		for _, m := range c.Members {
			all.Go(m.Stop)
		}
		all.Wait()
		if took := time.Since(start); took > electionTimeout/2 {
			t.Errorf("stopping all members took %v", took)
		}
		c.Restart()
	}
	if got := get(t, c.Members[2].Client(), "k"); got != "w" {
		t.Errorf("k is %q", got)
	}
}
