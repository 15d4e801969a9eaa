package boot_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// commitChanges appends membership changes to the log of a stopped member, and marks them as committed.
func commitChanges(t *testing.T, m *cluster.Member, changes ...*raftpb.ConfChange) {
	t.Helper()
	log, found, err := wal.Open(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	last := found.Entries[len(found.Entries)-1]
	var ents []*raftpb.Entry
	for i, cc := range changes {
		data, err := proto.Marshal(cc)
		if err != nil {
			t.Fatal(err)
		}
		ents = append(ents, &raftpb.Entry{
			Type: raftpb.EntryConfChange.Enum(), Term: new(last.GetTerm()), Index: new(last.GetIndex() + uint64(i) + 1), Data: data,
		})
	}
	state := &raftpb.HardState{Term: new(last.GetTerm()), Vote: new(found.HardState.GetVote()), Commit: new(ents[len(ents)-1].GetIndex())}
	if err := log.Append(state, ents, nil); err != nil {
		t.Fatal(err)
	}
	if err := log.Sync(); err != nil {
		t.Fatal(err)
	}
}

// A log may contain the removal of the last voter, because another program has written it. The member refuses this change, and can be used.
func TestLastVoterIsRemovedInLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("k", "v")
		m := c.Member(0)
		removal := membership.Change{
			Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: m.Server().ID()},
		}.ConfChange()
		removal.Id = new(uint64(7)) // a call has proposed it
		m.Stop()
		commitChanges(t, m, removal)
		for range 2 { // the second start no longer applies the change
			m.Restart()
			if v, _ := c.Get("k"); v != "v" {
				t.Errorf("k is %q", v)
			}
			c.Put("other", "v")
		}
	})
}

// Another program has tried to remove the last voter when it forced a cluster, and the cluster has recovered since. A member that applies these
// entries again must not force a cluster.
func TestOldForcingIsNotRepeated(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		first := c.Member(0)
		removal := membership.Change{
			Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: first.Server().ID()},
		}.ConfChange()
		first.Stop()
		commitChanges(t, first, removal)
		first.Restart()
		m := c.AddMember(false)
		c.WaitApplied()
		m.Stop()
		if err := os.Remove(m.DatabaseFile()); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		if list, err := m.Client().MemberList(t.Context()); err != nil || len(list.Members) != 2 {
			t.Errorf("members %v, %v; want two", list, err)
		}
	})
}

// Two of three members are lost right after a write. The survivor has stored the write, but does not know that it was acknowledged.
func TestSurvivorKeepsLatestWrite(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		survivor := c.Follower()
		c.WaitApplied()
		c.Put("k", "v")
		for _, m := range c.Members() {
			m.Kill()
			if m != survivor {
				c.Forget(m)
			}
		}
		survivor.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
		survivor.Restart()
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q", v)
		}
	})
}

// Only a learner survives. With --force-new-cluster, it becomes the only member. This also works if another program has tried it before: it has
// removed the last voter before the promotion, and crashed. The flag may be gone by then.
func TestOnlyTheLearnerSurvives(t *testing.T) {
	for name, test := range map[string]struct{ interrupted, flag bool }{
		"forced": {false, true}, "forced again": {true, true}, "forced before": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(2))
				c.Put("k", "v")
				time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
				learner := c.AddMember(true)
				c.WaitApplied()
				own := membership.Member{ID: learner.Server().ID(), PeerURLs: []string{learner.PeerURL()}}
				var changes []*raftpb.ConfChange
				for _, lost := range []*cluster.Member{c.Member(0), c.Member(1)} {
					gone := membership.Member{ID: lost.Server().ID()}
					changes = append(changes, membership.Change{
						Type: raftpb.ConfChangeRemoveNode, Member: gone,
					}.ConfChange())
				}
				changes = append(changes, membership.Change{
					Type: raftpb.ConfChangeAddNode, Member: own, Promote: true,
				}.ConfChange())
				learner.Stop()
				for _, lost := range slices.Clone(c.Members()) {
					if lost != learner {
						lost.Kill()
						c.Forget(lost)
					}
				}
				if test.interrupted {
					commitChanges(t, learner, changes...)
				}
				learner.Reconfigure(func(c *config.Config) { c.ForceNewCluster = test.flag })
				learner.Restart()
				learner.Reconfigure(func(c *config.Config) { c.ForceNewCluster = false }) // restarts it
				got, err := learner.Client().Get(t.Context(), "k")
				if err != nil || len(got.Kvs) != 1 {
					t.Errorf("reading the key: %v, %v", got, err)
				}
				list, err := learner.Client().MemberList(t.Context())
				if err != nil || len(list.Members) != 1 || list.Members[0].IsLearner || list.Members[0].PeerURLs[0] != learner.PeerURL() {
					t.Errorf("members %v, %v; want one voter", list, err)
				}
			})
		})
	}
}
