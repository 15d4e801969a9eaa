package joining

import (
	"slices"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Witness is a machine that was asked whether this member still belongs to the cluster.
type Witness struct {
	URL string // at which it has answered
	// ForcedID is the ID of the machine in a running cluster that was forced, and has left this member behind. It is 0 for other machines.
	ForcedID uint64
	// The other fields are set only for members of the same cluster and lineage.
	ID           uint64
	SaysRemoved  bool
	SaysLeft     bool // an operator has removed this member
	SaysReplaced bool // the cluster itself has removed this member
	HasMajority  bool // a majority of its voters has answered it after the question had arrived
	KnowsMore    bool // see the function KnowsMore
}

// SpeaksFor reports whether an answer comes from a member with a leader that may speak for the given cluster and lineage. A member without a
// lineage cannot do so for a cluster that was forced, restored or copied, because it may belong to the original.
func SpeaksFor(a *peerpb.JoiningAnswer, cluster, lineage uint64) bool {
	isDerived := lineage != 0 && lineage != cluster
	return a.From.HasLeader && IsFrom(a, cluster, lineage) && (a.From.Lineage != 0 || !isDerived)
}

// LeavesBehind reports whether an answer comes from a running cluster that was forced, and has left the asking member behind. list is the --join
// of this member. If the lists differ, one of the two runs on a copy at another place.
func LeavesBehind(a *peerpb.JoiningAnswer, list []string) bool {
	return a.Left && refusal.Of(a) == refusal.OtherLineage &&
		a.From.HasLeader && slices.Equal(a.From.List, list)
}

// KnowsMore reports whether an answer lists a voter that is not a voter in members. The asking member may then have missed a change of the voters.
func KnowsMore(a *peerpb.JoiningAnswer, members []membership.Member) bool {
	return slices.ContainsFunc(a.Members, func(listed *pb.Member) bool {
		return !listed.IsLearner && !slices.ContainsFunc(members, func(m membership.Member) bool {
			return m.ID == listed.ID && !m.IsLearner
		})
	})
}
