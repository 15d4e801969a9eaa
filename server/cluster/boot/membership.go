package boot

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// replayedMembers computes the members of the cluster at a position in the log. It starts with the members at an
// earlier position, and applies the log entries up to the wanted one. Like the running members, it refuses invalid
// changes.
//
// It is a state machine that ignores everything except the membership and the version of the cluster, and keeps them in memory.
type replayedMembers struct {
	raftnode.StateMachine // nil, because raftnode.Replay calls only the methods below
	cluster               *membership.Cluster
	// interrupted is set if a start with --force-new-cluster has removed the last voter, which is refused, and was then interrupted.
	interrupted bool
	// outcome is the membership in a database that has applied all changes that this one will follow. It may be nil. If
	// it is set, it shows which additions the cluster has refused, so the peer URLs of the members need not be known.
	outcome *membership.Cluster
}

func newMembership(start ...membership.Member) *replayedMembers {
	m := &replayedMembers{cluster: membership.New(0, 0)}
	for _, known := range start {
		m.put(known)
	}
	return m
}

// membersOf returns the members in a raft configuration, which contains only their IDs and roles.
func membersOf(conf *raftpb.ConfState) (members []membership.Member) {
	for _, id := range conf.GetVoters() {
		members = append(members, membership.Member{ID: id})
	}
	for _, id := range conf.GetLearners() {
		members = append(members, membership.Member{ID: id, IsLearner: true})
	}
	return members
}

// load adds the members and the version in a snapshot file of raft.
func (m *replayedMembers) load(snap *snapfile.Snapshot) {
	for _, s := range snap.Members {
		m.put(membership.Member{
			ID: s.ID, Name: s.Name, PeerURLs: s.PeerURLs, ClientURLs: s.ClientURLs, IsLearner: s.IsLearner,
		})
	}
	for _, id := range snap.Removed {
		m.cluster.Apply(discard{}, membership.Change{
			Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: id},
		})
	}
	if snap.Version != "" {
		m.cluster.SetVersion(discard{}, snap.Version)
	}
}

func (m *replayedMembers) put(as membership.Member) {
	m.cluster.Apply(discard{}, membership.Change{Type: raftpb.ConfChangeAddNode, Member: as})
}

// follow applies the membership changes in log entries. It does not decode the other entries.
func (m *replayedMembers) follow(entries []*raftpb.Entry) error {
	for i, e := range entries {
		if raftnode.ChangesMembership(e) {
			if _, err := raftnode.Replay(m, nil, entries[i:i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOnly reports whether a member is the only one, and a voter.
func (m *replayedMembers) isOnly(id uint64) bool {
	conf := m.cluster.ConfState()
	return slices.Equal(conf.Voters, []uint64{id}) && len(conf.Learners) == 0
}

func (m *replayedMembers) Apply(e raftnode.Entry) []raftnode.Result {
	for _, c := range e.Commands {
		if r := c.ClusterMemberAttrSet; r != nil {
			a := r.GetMemberAttributes()
			m.cluster.SetAttributes(discard{}, membership.Member{
				ID: r.Member_ID, Name: a.GetName(), ClientURLs: a.GetClientUrls(),
			})
		}
		if r := c.ClusterVersionSet; r != nil {
			m.cluster.SetVersion(discard{}, r.Ver)
		}
	}
	return make([]raftnode.Result, len(e.Commands))
}

func (m *replayedMembers) ApplyConfChange(
	_, _ uint64, cc *raftpb.ConfChange, install func(accept bool) *raftpb.ConfState,
) raftnode.Result {
	change, err := membership.ParseChange(cc)
	if err == nil {
		err = m.check(change)
	}
	install(err == nil)
	if err == nil {
		m.cluster.Apply(discard{}, change)
	}
	// Changes that --force-new-cluster has written have no ID, because no call waits for them. A later change with an ID shows that the
	// cluster has run again.
	m.interrupted = cc.GetId() == 0 && (m.interrupted || errors.Is(err, membership.ErrLastVoter))
	return raftnode.Result{Err: err}
}

// check returns an error if the cluster has refused a change.
//
// The cluster refuses an addition if a member already has its peer URL, but a snapshot record contains no URLs. A
// membership that starts from such a record would accept the addition, and then judge later changes wrongly.
func (m *replayedMembers) check(change membership.Change) error {
	if m.outcome == nil {
		return m.cluster.Check(change)
	}
	change.Member.PeerURLs = nil
	err := m.cluster.Check(change)
	adds := change.Type == raftpb.ConfChangeAddNode || change.Type == raftpb.ConfChangeAddLearnerNode
	if !adds || change.Promote {
		return err
	}
	stored, found := m.outcome.Member(change.Member.ID)
	switch {
	case !found && !m.outcome.IsRemoved(change.Member.ID):
		return membership.ErrPeerURLExists // an accepted addition would have left its ID in the database
	case errors.Is(err, membership.ErrIDExists) && found && stored.IsLearner == change.Member.IsLearner:
		return nil // of several additions with the same ID, the cluster has accepted the one with the stored role
	}
	return err
}

// discard is a batch that discards all writes.
type discard struct{}

func (discard) Put(schema.Bucket, []byte, []byte) {}
func (discard) Delete(schema.Bucket, []byte)      {}
