package boot

import (
	"slices"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// census describes the voters in a member list.
type census struct {
	voters  int
	others  int // other processes have answered under their IDs, and have their logs
	present int // the same, and this member if it votes
	lost    int // a machine that has lost its data has answered at their address
}

func (c census) isLost() bool { return c.lost > 0 && 2*c.lost >= c.voters }

// needsThis reports whether every majority contains this member.
func (c census) needsThis() bool { return c.present > c.others && c.voters <= 2 }

func (r *preflight) count(replies []reply, members []membership.Member) (c census) {
	for _, m := range members {
		if m.IsLearner {
			continue
		}
		c.voters++
		isPresent := func(a reply) bool {
			return r.isSameCluster(a) && a.From.MemberId == m.ID && !r.hasShortLog(a)
		}
		isLost := func(a reply) bool {
			return slices.Contains(m.PeerURLs, a.url) && a.From.MemberId == 0 &&
				(a.From.ClusterId == 0 || r.isSameCluster(a))
		}
		switch {
		case m.ID == r.id:
			c.present++
		case slices.ContainsFunc(replies, isPresent):
			c.present++
			c.others++
		case slices.ContainsFunc(replies, isLost):
			c.lost++
		}
	}
	return c
}

// hasShortLog reports whether an answer comes from a member that has lost log entries without knowing it, for example
// because it was started with an empty directory and its old flags. It would stop as soon as this member runs.
func (r *preflight) hasShortLog(a reply) bool {
	reaches := raftnode.Position{Term: a.From.LogTerm, Index: a.From.LogIndex}
	return reaches.Term != 0 && slices.ContainsFunc(r.members, func(m membership.Member) bool {
		return m.ID == a.From.MemberId && reaches.Compare(raftnode.Position{Term: m.LogTerm, Index: m.LogIndex}) < 0
	})
}

// membersIn returns the member list in an answer.
func membersIn(a reply) (members []membership.Member) {
	for _, m := range a.Members {
		members = append(members, membership.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner})
	}
	return members
}

func hasMember(members []membership.Member, id uint64) bool {
	return slices.ContainsFunc(members, func(m membership.Member) bool { return m.ID == id })
}
