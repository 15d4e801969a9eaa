package selfcheck

import (
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

func clusterOf(t *testing.T, members ...membership.Member) *membership.Cluster {
	t.Helper()
	c := membership.New(7, 0)
	err := c.Load(func(bucket schema.Bucket, _, _ []byte, fn func(k, v []byte) error) error {
		for _, m := range members {
			if bucket == schema.Members {
				if err := fn(m.Key(), m.Value()); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// selfIn returns a member of a cluster that is not ready yet, and has no connections.
func selfIn(c *membership.Cluster, id uint64) *self.Self {
	return &self.Self{
		ID: id, Config: config.Default(), State: &replica.State{Cluster: c}, Transport: &transport.Transport{},
		Logger: zap.NewNop(),
	}
}

// A joining member that runs etcd or an earlier version publishes itself without a position, and before it has received its first state. If
// it is stopped at this moment, its log is empty although nothing was lost, so it must be accepted.
func TestStoppedDuringFirstStateTransfer(t *testing.T) {
	c := clusterOf(t, membership.Member{ID: 1, ClientURLs: []string{"http://a"}},
		membership.Member{ID: 2, ClientURLs: []string{"http://b"}, IsLearner: true},
		membership.Member{ID: 3, ClientURLs: []string{"http://c"}, IsLearner: true, LogTerm: 5, LogIndex: 9})
	others := New(Config{Self: selfIn(c, 1)})
	for id, want := range map[uint64]raftnode.Position{1: publishedByOthers, 2: {}, 3: {Term: 5, Index: 9}} {
		if got := others.Known(id); got != want {
			t.Errorf("the known position of member %d is %+v, want %+v", id, got, want)
		}
	}
	stopped := New(Config{Self: selfIn(c, 2), Restarted: true})
	if err := stopped.Recognize(publishedByOthers); err != nil {
		t.Errorf("a member that was stopped during its first state transfer is rejected: %v", err)
	}
}
