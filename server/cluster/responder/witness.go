package responder

import (
	"context"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
)

func (m *Responder) isLeftBehindBy(a *peerpb.JoiningAnswer) bool {
	if !a.Left {
		return false
	}
	list, _ := m.Self.Config.Machines() // none if the list cannot be read
	return joining.LeavesBehind(a, list)
}

// Inquire asks all machines that this member can find whether it was removed, and returns those that answer.
func (m *Responder) Inquire(ctx context.Context) (witnesses []joining.Witness) {
	answers := m.askEverybody(ctx, true)
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a == nil:
		case m.isLeftBehindBy(a):
			witnesses = append(witnesses, joining.Witness{URL: u, ForcedID: a.From.MemberId})
		case !m.isSameCluster(a):
			witnesses = append(witnesses, joining.Witness{URL: u})
		default:
			removed := refusal.Of(a) == refusal.Removed
			witnesses = append(witnesses, joining.Witness{
				URL: u, ID: a.From.MemberId, SaysRemoved: removed, SaysLeft: a.Left, SaysReplaced: removed && !a.Left,
				HasMajority: joining.SpeaksFor(a, m.Self.ClusterID, m.SelfCheck.Lineage()),
				KnowsMore:   joining.KnowsMore(a, m.Self.Cluster.Members()),
			})
		}
	}
	return witnesses
}
