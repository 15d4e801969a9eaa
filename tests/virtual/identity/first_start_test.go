package identity

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestFirstStart: the members of a new cluster may start in any order, be killed during their first start and start
// again, or join long after the others. None of them may be mistaken for a member that has lost its log.
func TestFirstStart(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.PrepareCluster(t, proc.Build(t, "upkeep"), proc.PeerURLs(t, "http", 3))
	early, late := c.Members[:2], c.Members[2]
	for range 12 {
		for _, m := range early {
			m.Launch()
		}
		time.Sleep(rand.N(600 * time.Millisecond))
		one := early[rand.IntN(2)]
		one.Kill()
		time.Sleep(rand.N(100 * time.Millisecond))
		one.Launch()
		time.Sleep(rand.N(600 * time.Millisecond))
		c.Without(late).Kill()
	}
	c.Without(late).Restart()
	put(t, early[0].Client(), "early", "1")
	early[0].Stop()
	late.Restart() // with only one of the other members running
	put(t, late.Client(), "late", "1")
	early[0].Restart()
	checkValue(t, early[0], "late", "1")
}

// TestAddedMemberDiesAtOnce: a new member dies before it has heard from the leader. It must be able to start again even
// if the log of the others no longer has the first entries.
func TestAddedMemberDiesAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Heartbeat(5*time.Second), cluster.Configure(func(cfg *config.Config) {
			cfg.SnapshotCount, cfg.SnapshotCatchUpEntries = 10, 5
		}))
		for i := range 100 {
			c.Put(fmt.Sprint(i), "1")
		}
		client := c.Client()
		added := c.Prepare()
		resp, err := client.MemberAdd(t.Context(), []string{added.PeerURL()})
		if err != nil {
			t.Fatal(err)
		}
		identity := &walpb.Metadata{NodeID: &resp.Member.ID, ClusterID: &resp.Header.ClusterId}
		if err := wal.Bootstrap(vfs.OS{}, filepath.Join(added.DataDir(), "member", "wal"), identity, wal.BootstrapState{}); err != nil {
			t.Fatal(err)
		}
		added.Restart()
	})
}
