package joining

import (
	"context"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/server/member"
)

// Witness is a machine that was asked whether this member still belongs to the cluster.
type Witness struct {
	URL string // at which it has answered
	// The other fields are set only for members of the same cluster and lineage.
	ID          uint64
	SaysRemoved bool
	SaysLeft    bool // an operator has removed this member
	HasMajority bool // a majority of its voters has answered it after the question had arrived
}

// Inquire asks all machines that this member can find whether it was removed, and returns those that answer.
func (m *Member) Inquire(ctx context.Context) (witnesses []Witness) {
	answers := m.askEverybody(ctx, true)
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a == nil:
		case !m.isFellow(a):
			witnesses = append(witnesses, Witness{URL: u})
		default:
			witnesses = append(witnesses, Witness{
				URL: u, ID: a.From.MemberId, SaysRemoved: a.Refusal == member.ErrIDRemoved.Error(), SaysLeft: a.Left,
				HasMajority: a.From.Thorough && a.From.HasLeader,
			})
		}
	}
	return witnesses
}
