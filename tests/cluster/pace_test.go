package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Background work slows down for the writes of clients, even on a follower, which only sees their entries. It does not
// slow down for the entries of maintenance.
func TestOnlyClientsSlowDownMaintenance(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		client, _ := browser(t, c)
		expect := func(when, share string) {
			t.Helper()
			time.Sleep(50 * time.Millisecond)
			for _, m := range c.Members() {
				metrics := request(t, client, "GET", m.ClientURL()+"/metrics", "")
				if !strings.Contains(metrics, "\nupkeep_pace_share "+share+"\n") {
					t.Errorf("%s, the share of maintenance on %s is not %s", when, m.Name, share)
				}
			}
		}
		time.Sleep(time.Minute)
		c.Put("k", "v")
		expect("after a put", "0.5")
		time.Sleep(time.Second)
		_, err := c.Leader().UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		must(t, err)
		expect("after the start of a run", "1")

		time.Sleep(10 * time.Minute)
		c.Follower().Stall(stall.Applier, 2*time.Second)
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			_, err := c.Leader().Client().Put(t.Context(), "k", "v")
			must(t, err)
		}
		expect("while an applier stalls", "0.5")
	})
}
