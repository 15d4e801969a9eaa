package boot_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The first entries of a new cluster add one founder each. A founder may stop after any of them, and must then be able to start again.
func TestFounderStopsBetweenItsFirstEntries(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		founders := c.Members()
		slices.SortFunc(founders, func(a, b *cluster.Member) int { return cmp.Compare(a.Server().ID(), b.Server().ID()) })
		var ops []backend.Op
		for i, last := range founders[:2] {
			added := membership.Member{ID: last.Server().ID(), Name: last.Name, PeerURLs: []string{last.PeerURL()}}
			ops = append(ops, backend.Op{Bucket: schema.Members, Key: added.Key(), Value: added.Value()},
				backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaConsistentIndex), Value: schema.Uint64(uint64(i + 1))},
				backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaTerm), Value: schema.Uint64(1)})
			for _, m := range founders {
				m.Stop()
				if err := os.Remove(m.DatabaseFile()); err != nil {
					t.Fatal(err)
				}
				if err := backend.Edit(m.DatabaseFile(), ops); err != nil {
					t.Fatal(err)
				}
				m.Restart()
				c.Put("k", m.Name)
			}
		}
		c.WaitApplied()
		c.CheckHashes()
	})
}

// A new member applies the log of the cluster from its start, so its own addition comes last. If it stops earlier, its database has other members,
// but not itself. It must be able to start again, also if it has already cut its log.
func TestNewMemberStopsBeforeItsAddition(t *testing.T) {
	// Each function changes the cluster after the entries that the new member receives at first.
	for name, change := range map[string]func(c *cluster.Cluster) *cluster.Member{
		"the leader is unknown to it": func(c *cluster.Cluster) *cluster.Member {
			c.MoveLeader(c.AddMember(false))
			return c.Prepare()
		},
		"a former member has its address": func(c *cluster.Cluster) *cluster.Member {
			former := c.Member(1)
			c.RemoveMember(former)
			m := c.Prepare()
			m.Host = former.Host
			m.Reconfigure(func(cfg *config.Config) { cfg.InitialCluster[1].PeerURLs = []string{m.PeerURL()} })
			return m
		},
	} {
		for _, snapshotCount := range []uint64{10000, 5} {
			t.Run(fmt.Sprint(name, "/", snapshotCount), func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) { stopBeforeAddition(t, change, snapshotCount) })
			})
		}
	}
}

// addLate adds the member that the function change returns to a cluster of two, but does not start it. early is the last index before the change.
// The members send no entries after the index in limit.
func addLate(t *testing.T, limit *atomic.Uint64, change func(*cluster.Cluster) *cluster.Member) (c *cluster.Cluster, m *cluster.Member, early uint64) {
	c = cluster.Start(t, cluster.Members(2), cluster.Transport(func(_ *cluster.Member, t raftnode.Transport) raftnode.Transport {
		return withholding{t, limit}
	}))
	c.MoveLeader(c.Member(0))
	for i := range 20 {
		c.Put(fmt.Sprint(i), "v")
	}
	time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
	early = c.Member(0).Status().RaftAppliedIndex

	m = change(c)
	time.Sleep(6 * time.Second) // for --strict-reconfig-check again, if the change has added a peer
	if _, err := c.Client().MemberAddAsLearner(t.Context(), []string{m.PeerURL()}); err != nil {
		t.Fatal(err)
	}
	return c, m, early
}

// replay lets a new member apply the log up to an index, and stops it.
func replay(t *testing.T, m *cluster.Member, limit *atomic.Uint64, upTo uint64) {
	t.Helper()
	limit.Store(upTo)
	defer limit.Store(0)
	m.Launch()
	time.Sleep(2 * time.Second) // until the member has applied all entries that it can get, and would have stopped itself
	m.Stop()
	if applied := appliedIndexOf(t, m); applied != upTo {
		t.Fatalf("the new member has applied %d entries, want %d", applied, upTo)
	}
}

func stopBeforeAddition(t *testing.T, change func(*cluster.Cluster) *cluster.Member, snapshotCount uint64) {
	var limit atomic.Uint64
	c, m, early := addLate(t, &limit, change)
	m.Reconfigure(func(cfg *config.Config) { cfg.SnapshotCount, cfg.SnapshotCatchUpEntries = snapshotCount, 1 })
	replay(t, m, &limit, 2) // it then has the same log as a founder
	replay(t, m, &limit, early-1)
	replay(t, m, &limit, early)
	log, err := wal.Load(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
	if err != nil {
		t.Fatal(err)
	}
	if base := log.Snapshot.GetIndex(); (base > 0) != (snapshotCount < early) {
		t.Fatalf("the log starts after index %d of %d", base, early)
	}
	m.Restart()
	c.WaitApplied()
	c.CheckHashes()
}

// A snapshot file has the members of the moment in which it is written, which can be later than its index.
func TestSnapshotFileIsAheadOfNewMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var limit atomic.Uint64
		c, m, early := addLate(t, &limit, func(c *cluster.Cluster) *cluster.Member { c.AddMember(false); return c.Prepare() })
		replay(t, m, &limit, early+1)
		snap := &snapfile.Snapshot{Term: c.Member(0).Status().RaftTerm, Index: early, ConfState: &raftpb.ConfState{}}
		for i := range 3 {
			id := c.Member(i).Server().ID()
			snap.Members = append(snap.Members, snapfile.Member{ID: id, PeerURLs: []string{c.Member(i).PeerURL()}})
			if i < 2 {
				snap.ConfState.Voters = append(snap.ConfState.Voters, id)
			}
		}
		if _, err := snapfile.Write(vfs.OS{}, filepath.Dir(m.DatabaseFile()), snap); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		c.WaitApplied()
	})
}

// A new member with a part of the log may know only former members. --force-new-cluster must still notice that the cluster is running.
func TestNewMemberIsNotForced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var limit atomic.Uint64
		c, m, early := addLate(t, &limit, func(c *cluster.Cluster) *cluster.Member {
			founders := c.Members()
			c.MoveLeader(c.AddMember(false))
			for _, founder := range founders {
				c.RemoveMember(founder)
			}
			return c.Prepare()
		})
		replay(t, m, &limit, early)
		c.Put("late", "v")
		m.Reconfigure(func(cfg *config.Config) { // only their calls reveal the present members
			cfg.ForceNewCluster = true
			cfg.InitialCluster = []config.InitialMember{{Name: m.Name, PeerURLs: []string{m.PeerURL()}}}
		})
		m.Restart()
		if got, err := m.Client().Get(t.Context(), "late", clientv3.WithSerializable()); err != nil || got.Count != 1 {
			t.Errorf("the new member lacks a write of its cluster: %v, %v", got, err)
		}
	})
}

// withholding is a transport that does not send the entries after an index, unless this index is 0.
type withholding struct {
	raftnode.Transport
	limit *atomic.Uint64
}

func (w withholding) Send(messages []*raftpb.Message) {
	limit := w.limit.Load()
	for _, m := range messages {
		late := slices.IndexFunc(m.Entries, func(e *raftpb.Entry) bool { return e.GetIndex() > limit })
		if limit > 0 && late >= 0 {
			m = proto.CloneOf(m)
			m.Entries = m.Entries[:late]
		}
		w.Transport.Send([]*raftpb.Message{m})
	}
}

func appliedIndexOf(t *testing.T, m *cluster.Member) uint64 {
	t.Helper()
	file, err := backend.OpenFile(t.Context(), m.DatabaseFile())
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	applied, _ := file.Applied()
	return applied
}
