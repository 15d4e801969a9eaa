package selfcheck

import (
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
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

// A joining member that runs etcd or an earlier version publishes itself without a position, and before it has received its first state. If
// it is stopped at this moment, its log is empty although nothing was lost, so it must be accepted.
func TestStoppedDuringFirstStateTransfer(t *testing.T) {
	c := clusterOf(t, membership.Member{ID: 1, ClientURLs: []string{"http://a"}},
		membership.Member{ID: 2, ClientURLs: []string{"http://b"}, IsLearner: true},
		membership.Member{ID: 3, ClientURLs: []string{"http://c"}, IsLearner: true, LogTerm: 5, LogIndex: 9})
	others := New(Config{Cluster: c})
	for id, want := range map[uint64]raftnode.Position{1: publishedByOthers, 2: {}, 3: {Term: 5, Index: 9}} {
		if got := others.Known(id); got != want {
			t.Errorf("the known position of member %d is %+v, want %+v", id, got, want)
		}
	}
	stopped := New(Config{Cluster: c, Restarted: true, IsReady: func() bool { return false }})
	if err := stopped.Recognize(publishedByOthers); err != nil {
		t.Errorf("a member that was stopped during its first state transfer is rejected: %v", err)
	}
}
