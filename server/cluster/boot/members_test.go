package boot_test

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// In a database of etcd, removed members may exist, and promoted members may still be learners. A member that started with such voters would
// compute the wrong majority, so the members are corrected according to the log.
func TestMembersInDatabaseAreCorrected(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(4))
		time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
		left := c.Follower()
		gone := membership.Member{ID: left.Server().ID(), Name: left.Name, PeerURLs: []string{left.PeerURL()}}
		c.RemoveMember(left)
		m, other := c.Follower(), c.Leader()
		promoted := membership.Member{
			ID: other.Server().ID(), Name: other.Name, PeerURLs: []string{other.PeerURL()}, IsLearner: true,
		}
		m.Stop()
		err := backend.Edit(m.DatabaseFile(), []backend.Op{
			{Bucket: schema.Members, Key: gone.Key(), Value: gone.Value()},
			{Bucket: schema.MembersRemoved, Key: gone.Key(), Delete: true},
			{Bucket: schema.Members, Key: promoted.Key(), Value: promoted.Value()},
		})
		if err != nil {
			t.Fatal(err)
		}
		m.Restart()
		list, err := m.Client().MemberList(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		isLearner := func(m *etcdserverpb.Member) bool { return m.IsLearner }
		if len(list.Members) != 3 || slices.ContainsFunc(list.Members, isLearner) {
			t.Errorf("want 3 voters, got %v", list.Members)
		}
	})
}

// If only the log shows that this member was removed from the cluster, it must not start.
func TestRemovalInLogIsNoticed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		time.Sleep(6 * time.Second) // see above
		m := c.Leader()             // applies its own removal
		own := membership.Member{ID: m.Server().ID(), Name: m.Name, PeerURLs: []string{m.PeerURL()}}
		if _, err := m.Client().MemberRemove(t.Context(), own.ID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // until the member has applied its removal and stopped
		m.Stop()
		c.Partition(m) // so that the others cannot inform it
		err := backend.Edit(m.DatabaseFile(), []backend.Op{
			{Bucket: schema.Members, Key: own.Key(), Value: own.Value()}, {Bucket: schema.MembersRemoved, Key: own.Key(), Delete: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "was removed from its cluster") {
			t.Errorf("the removed member has started: %v", err)
		}
	})
}

// A leader with etcd may send a database in which a promoted member is still a learner, a learner votes, a removed member exists, and the
// name of a member is missing. After the correction, the members match the message of the leader. A database without these errors is not
// changed.
func TestMembersOfReceivedDatabaseAreCorrected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	var ops []backend.Op
	for _, m := range []membership.Member{
		{ID: 1, Name: "a", ClientURLs: []string{"http://a:1"}}, {ID: 2, IsLearner: true}, {ID: 3}, {ID: 4},
	} {
		ops = append(ops, backend.Op{Bucket: schema.Members, Key: m.Key(), Value: m.Value()})
	}
	if err := backend.Edit(path, ops); err != nil {
		t.Fatal(err)
	}
	store, err := (&snapfile.Snapshot{Members: []snapfile.Member{
		{ID: 1, Name: "x", ClientURLs: []string{"http://x:1"}}, {ID: 2, Name: "b", ClientURLs: []string{"http://b:1"}}, {ID: 3}, {ID: 5},
	}}).Store()
	if err != nil {
		t.Fatal(err)
	}
	snap := &raftpb.Snapshot{Data: store, Metadata: &raftpb.SnapshotMetadata{
		ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}},
	}}
	var corrected []byte
	for range 2 {
		if err := boot.CorrectMembers(path, snap); err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(path)
		if err != nil || corrected != nil && !bytes.Equal(content, corrected) {
			t.Errorf("a correct database was changed: %v", err)
		}
		corrected = content
	}
	file, err := backend.OpenFile(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	c := membership.New(1, 1)
	if err := c.Load(file.Scan); err != nil {
		t.Fatal(err)
	}
	conf, members := c.ConfState(), c.Members()
	if !slices.Equal(conf.Voters, []uint64{1, 2}) || !slices.Equal(conf.Learners, []uint64{3}) || !c.IsRemoved(4) ||
		members[0].Name != "a" || members[1].Name != "b" || !members[1].NeedsPlainLog() {
		t.Errorf("configuration %v, removed %v, members %v", conf, c.Removed(), members)
	}
}

// Early releases of etcd 3.5 write the client URLs of the members only to the v2 store, which is in the log and in the .snap files. A
// member that starts from such a directory must know these URLs, and that the other members need a plain log.
func TestClientURLsAreTakenFromTheLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		time.Sleep(time.Second) // until all members have published their URLs
		m := c.Follower()
		other := c.Leader() // stays the leader, and so does not publish its URLs again
		without := membership.Member{ID: other.Server().ID(), PeerURLs: []string{other.PeerURL()}}
		m.Stop()
		record := backend.Op{Bucket: schema.Members, Key: without.Key(), Value: without.Value()}
		if err := backend.Edit(m.DatabaseFile(), []backend.Op{record}); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		list, err := m.Client().MemberList(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, listed := range list.Members {
			if len(listed.ClientURLs) == 0 || listed.Name == "" {
				t.Errorf("%s has no name or no client URLs", listed)
			}
		}
		m.Stop()
		file, err := backend.OpenFile(t.Context(), m.DatabaseFile())
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		members := membership.New(1, 1)
		if err := members.Load(file.Scan); err != nil || !members.PlainLog() {
			t.Errorf("the log need not be plain; %v", err)
		}
	})
}

// Two clients have added the same member at the same time, first as a learner and then as a voter. The members have refused the second change,
// and must remember this after a restart.
func TestMemberIsAddedTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("k", "v")
		m := c.Member(0)
		m.Stop()
		added := membership.Member{ID: 7, PeerURLs: []string{"http://127.0.9.1:2380"}}
		commitChanges(t, m, membership.Change{Type: raftpb.ConfChangeAddLearnerNode, Member: added}.ConfChange(),
			membership.Change{Type: raftpb.ConfChangeAddNode, Member: added}.ConfChange())
		for range 2 { // the second start no longer applies the changes, and compares the members with the log
			m.Restart()
			list, err := m.Client().MemberList(t.Context())
			if err != nil || len(list.Members) != 2 || !slices.ContainsFunc(list.Members, func(m *etcdserverpb.Member) bool { return m.IsLearner }) {
				t.Errorf("members %v, %v; want a voter and a learner", list, err)
			}
		}
	})
}

// The cluster has refused an addition, because a member had its peer URL. A snapshot record has no URLs, so the log
// does not show this. A start must keep the members that the database has.
func TestRefusedAdditionChangesNoMember(t *testing.T) {
	const own, old, refused, next = 0, 7, 8, 9 // own stands for the ID of the running member
	at := func(id uint64, url string, kind raftpb.ConfChangeType) membership.Change {
		return membership.Change{Type: kind, Member: membership.Member{ID: id, PeerURLs: []string{url}}}
	}
	const url, voter, learner = "http://127.0.9.1:2380", raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode
	remove := func(id uint64) membership.Change { return at(id, "", raftpb.ConfChangeRemoveNode) }
	for _, test := range []struct {
		name    string
		changes []membership.Change
	}{
		{"the URL is used later", []membership.Change{at(refused, url, learner), remove(old), at(next, url, learner)}},
		{"the ID is used later", []membership.Change{at(next, url, voter), remove(old), at(next, url, learner)}},
		{"the last voter stays", []membership.Change{
			at(refused, url, voter), remove(own), remove(old), at(next, url, learner),
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(1))
				m := c.Member(0)
				id := m.Server().ID()
				m.Stop()
				commitChanges(t, m, at(old, url, learner).ConfChange())
				m.Restart()
				synctest.Wait() // until the entries of the start are applied
				m.Stop()
				recordSnapshot(t, m, &raftpb.ConfState{Voters: []uint64{id}, Learners: []uint64{old}})
				m.Restart()
				m.Stop()
				for _, change := range test.changes {
					change.Member.ID = cmp.Or(change.Member.ID, id)
					cc := change.ConfChange()
					cc.Id = new(uint64(1)) // a call has proposed it
					commitChanges(t, m, cc)
				}
				for range 2 { // the second start no longer applies the changes, and compares the members with the log
					m.Restart()
					list, err := m.Client().MemberList(t.Context(), clientv3.WithSerializable())
					if err != nil {
						t.Fatal(err)
					}
					if got := list.Members; len(got) != 2 || got[0].ID != next || !got[0].IsLearner {
						t.Fatalf("members %v, want this one and the learner %d", got, next)
					}
				}
			})
		})
	}
}

// recordSnapshot appends a snapshot record for the last entry to the log of a stopped member, which must have
// applied this entry.
func recordSnapshot(t *testing.T, m *cluster.Member, conf *raftpb.ConfState) {
	t.Helper()
	log, found, err := wal.Open(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
	if err != nil {
		t.Fatal(err)
	}
	last := found.Entries[len(found.Entries)-1]
	record := &walpb.Snapshot{Index: last.Index, Term: last.Term, ConfState: wal.FromConfState(conf)}
	if err := errors.Join(log.Append(nil, nil, record), log.Close()); err != nil {
		t.Fatal(err)
	}
}
