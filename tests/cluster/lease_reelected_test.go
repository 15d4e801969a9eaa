package cluster_test

import (
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A lease is renewed at another leader until its first deadline has passed. When the first leader returns to its
// office, no member may report this deadline.
func TestTimeToLiveAfterReelection(t *testing.T) {
	longrun.Only(t)
	for _, how := range []string{"transfer", "partition", "pause", "stalled applier"} {
		t.Run(how, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				first := c.Leader()
				lease, err := first.Client().Grant(ctx, 10)
				must(t, err)
				c.WaitApplied()
				var bringBack func()
				switch how {
				case "partition":
					c.Partition(first)
					bringBack = c.Heal
				case "pause":
					first.Pause()
					bringBack = first.Resume
				default:
					c.MoveLeader(c.Follower())
					bringBack = func() {}
				}
				second := c.NewLeader(first)
				for range 15 {
					time.Sleep(time.Second)
					_, err := second.Client().KeepAliveOnce(ctx, lease.ID)
					must(t, err)
				}
				bringBack()

				var askers sync.WaitGroup
				defer askers.Wait()
				for _, m := range c.Members() {
					askers.Go(func() { wantTimeLeft(t, m, lease.ID) })
				}
				time.Sleep(time.Second)
				if how == "stalled applier" {
					first.Stall(stall.Applier, time.Second)
				}
				c.MoveLeader(first)
			})
		})
	}
}

// wantTimeLeft asks a member for three seconds about a lease of ten seconds, which was just renewed.
func wantTimeLeft(t *testing.T, m *cluster.Member, id clientv3.LeaseID) {
	answers := 0
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		response, err := m.Client().TimeToLive(ctx, id)
		if err != nil {
			continue // the leader changes
		}
		if answers++; response.TTL < 5 {
			t.Errorf("%s reports %d s, want at least 5", m.Name, response.TTL)
			return
		}
	}
	if answers == 0 {
		t.Errorf("%s has never answered", m.Name)
	}
}
