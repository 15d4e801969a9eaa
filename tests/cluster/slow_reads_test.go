package cluster_test

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The round trip between the members takes longer than a member waits before it asks for a read index again.
func TestReadsOverSlowLinks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(500*time.Millisecond))
		for i, a := range c.Members() {
			for _, b := range c.Members()[:i] {
				c.SlowLink(a, b, 400*time.Millisecond, 0)
			}
		}
		for _, m := range c.Members() {
			_, err := m.Client().Get(ctx, "k")
			must(t, err)
		}
	})
}
