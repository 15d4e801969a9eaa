package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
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
	// Each start needs an election, and put expects errors.
	c := proc.PrepareCluster(t, proc.Build(t, "upkeep"), proc.PeerURLs(t, "http", 3), "--election-timeout=1000")
	early, late := c.Members[:2], c.Members[2]
	for at := 1; at <= 32; at += 3 {
		killDuringStart(t, early[at%2], early[1-at%2], at)
	}
	c.Without(late).Restart()
	put(t, early[0].Client(), "early", "1")
	early[0].Stop()
	late.Restart() // with only one of the other members running
	put(t, late.Client(), "late", "1")
	early[0].Restart()
	checkValue(t, early[0], "late", "1")
}

// killDuringStart starts two members. It kills the victim just before the change to its files with the given number, and then the
// other member.
func killDuringStart(t *testing.T, victim, other *proc.Member, at int) {
	t.Helper()
	changes := victim.WatchChanges(victim.DataDir)
	var seen atomic.Int64
	changes.Ask(func(proc.Change) bool { return seen.Add(1) == int64(at) })
	defer changes.Ask(nil)
	other.Launch()
	victim.Launch()
	if err := changes.Err(); err != nil {
		t.Skipf("system calls cannot be intercepted: %v", err)
	}
	writeUntilEnded(t, victim)
	if seen.Load() != int64(at) {
		t.Fatalf("%s has ended by itself", victim.Name)
	}
	select {
	case <-other.Exited():
		t.Fatalf("%s has ended by itself", other.Name)
	default:
	}
	other.Kill()
}

// writeUntilEnded waits until a member has ended. It writes meanwhile, so that the member does not run out of changes to its files.
func writeUntilEnded(t *testing.T, m *proc.Member) {
	t.Helper()
	client := m.Client()
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	writing.Go(func() {
		for routine.Sleep(ctx, 10*time.Millisecond) == nil {
			_, _ = client.Put(ctx, "change", "") // fails while there is no leader
		}
	})
	m.WaitExit()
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
