package selfcheck

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
)

// A member that was down when it was removed never applies its removal, so it depends on what others say. But one peer proves nothing. If etcd
// or an earlier release has forced this peer to continue alone, it calls all other members removed, although they may be a healthy majority. So
// the word of a peer only starts an inquiry. There are two kinds of evidence:
//
//   - A majority of the other voters that this member knows confirm the removal. Raft could not continue without one of them anyway.
//     A voter also confirms it if its machine has gone over to a forced cluster.
//   - The voters that it knows no longer let it reach a majority, for example because they were replaced, too. A member of the same lineage
//     confirms the removal, and has just been answered by a majority of the present voters.
//
// Both may rest on a single peer, if the cluster is small. A member that was forced in this way takes all removals for those of an operator. So a
// machine with --join gives up its data on the word of a single peer only if this peer says that the cluster itself has removed the member.

// inquiryInterval is the pause between two rounds of an inquiry. It is also the time that the known voters have to accept this member, before
// the word of their successors counts.
const inquiryInterval = 3 * time.Second

// SuspectRemoval starts an inquiry, because a peer says that this member was removed. It does not block.
func (c *Checker) SuspectRemoval() { routine.Signal(c.suspected) }

// HasLeft reports whether an inquiry has shown that an operator has taken this member out of service. It is false unless Config.StaysOut is set.
func (c *Checker) HasLeft() bool { return c.left.Load() }

// WatchRemoval conducts the inquiries until ctx ends, or until it has called Config.Removed. inquire must ask all members that can be found.
func (c *Checker) WatchRemoval(ctx context.Context, inquire func(context.Context) []joining.Witness) {
	for routine.Await(ctx, c.suspected) == nil {
		for round := 0; ; round++ {
			accusers := c.accusers(inquire(ctx))
			if len(accusers) == 0 {
				break
			}
			if removed, left := c.judge(accusers, round > 0); removed {
				c.left.Store(left)
				c.refusals.removed.Store(true)
				c.Removed()
				return
			}
			if round == 2 {
				c.Self.Logger.Warn("a peer says that this member was removed, but no majority confirms it, so this "+
					"member continues. If the other members are gone for good, move its data directory away, and "+
					"add it as a new member",
					zap.String("peer", identity.Hex(accusers[0].ID)), zap.String("data-dir", c.Notes.Dir.Root))
			}
			if routine.Sleep(ctx, inquiryInterval) != nil {
				return
			}
		}
	}
}

// accusers returns the members that say that this one was removed, each of them once. Members of etcd answer no questions, and only refuse this
// member's streams. Such a refusal does not show who has sent it, so it counts only if nobody has answered at the address of the peer.
func (c *Checker) accusers(witnesses []joining.Witness) (found []joining.Witness) {
	add := func(w joining.Witness) {
		isSame := func(other joining.Witness) bool { return other.ID == w.ID }
		if w.ID != c.Self.ID && !slices.ContainsFunc(found, isSame) {
			found = append(found, w)
		}
	}
	for _, w := range witnesses {
		// If two processes answer as the same member, one of them is a copy, and it is unknown which.
		if w.SaysRemoved && !slices.ContainsFunc(witnesses, func(other joining.Witness) bool { return other.ID == w.ID && !other.SaysRemoved }) {
			add(w)
		}
	}
	for _, id := range c.goneOver(witnesses) {
		add(joining.Witness{ID: id})
	}
	for _, peer := range c.refusals.peers(saysRemoved) {
		urls := c.peerURLsOf(peer)
		answered := slices.ContainsFunc(witnesses, func(w joining.Witness) bool { return w.ID == peer || slices.Contains(urls, w.URL) })
		if !answered && !c.isActive(peer) {
			add(joining.Witness{ID: peer})
		}
	}
	return found
}

// goneOver returns the voters at whose addresses members of a forced cluster answer. Each of these members counts for one voter. The result is empty
// if this member does not know all voters, because the others may then be a majority with it.
func (c *Checker) goneOver(witnesses []joining.Witness) (voters []uint64) {
	if slices.ContainsFunc(witnesses, func(w joining.Witness) bool { return w.KnowsMore }) {
		return nil
	}
	counted := map[uint64]bool{0: true}
	for _, id := range c.voterIDs() {
		urls := c.peerURLsOf(id)
		i := slices.IndexFunc(witnesses, func(w joining.Witness) bool { return !counted[w.ForcedID] && slices.Contains(urls, w.URL) })
		if i >= 0 && !c.isActive(id) && !slices.ContainsFunc(witnesses, func(w joining.Witness) bool { return w.ID == id }) {
			counted[witnesses[i].ForcedID], voters = true, append(voters, id)
		}
	}
	return voters
}

// judge decides whether this member stops because it was removed. left means that it must not join again by itself. waited says whether the known
// voters have had time to accept this member.
func (c *Checker) judge(accusers []joining.Witness, waited bool) (removed, left bool) {
	others := slices.DeleteFunc(c.voterIDs(), func(id uint64) bool { return id == c.Self.ID })
	confirming, byOperator, byCluster := 0, false, false
	for _, w := range accusers {
		if slices.Contains(others, w.ID) {
			confirming++
		}
		byOperator, byCluster = byOperator || w.SaysLeft, byCluster || w.SaysReplaced
	}
	isMajority := confirming > len(others)/2
	switch {
	case isMajority && confirming > 1:
		// An operator removes a stopped member to have it replaced, and its machine may join anew.
		return true, byOperator && c.StaysOut && c.isReady()
	case !isMajority && !(waited && c.successorsConfirm(accusers)):
		return false, false
	case byCluster || !c.Self.Config.Joins(): // without --join, the member keeps its data in any case
		return true, false
	}
	// If the known voters are only unreachable, they may return, and this member must then be there.
	return isMajority && byOperator && c.StaysOut, true
}

// successorsConfirm reports whether an accuser has a majority, while this member reaches none.
func (c *Checker) successorsConfirm(accusers []joining.Witness) bool {
	voters, reached := c.voterIDs(), 0
	for _, id := range voters {
		if id == c.Self.ID || c.isActive(id) {
			reached++
		}
	}
	return reached <= len(voters)/2 && slices.ContainsFunc(accusers, func(w joining.Witness) bool { return w.HasMajority })
}
