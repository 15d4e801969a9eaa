package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A clean stop does not confirm the data that a member had to trust after a crash. Only a comparison does.
func TestRestartBeforeComparison(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		m := c.Follower()
		diverge(m, "treasurer")
		m.Restart()
		awaitHealed(t, c, m)
	})
}

func TestRestartAfterComparison(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		m := c.Follower()
		m.Kill()
		for range 2 {
			m.Restart()
			time.Sleep(10 * time.Minute)
		}
		asked := 0
		for _, e := range c.Events(0) {
			if e.Type == schedulepb.Event_BEGUN && strings.Contains(e.Reason, "could not check by itself") {
				asked++
			}
		}
		if asked != 1 {
			t.Errorf("the member has asked for %d comparisons, want 1", asked)
		}
	})
}
