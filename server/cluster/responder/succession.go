package responder

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// isSucceededBy is Succeeds for this member. It is false once this side has been chosen, and if two members were
// forced, because each has removed the other.
func (m *Responder) isSucceededBy(a *peerpb.JoiningAnswer) bool {
	list, _ := m.Self.Config.Machines() // none if the list cannot be read
	isElsewhere := len(list) > 0 && len(a.From.List) > 0 && !overlap(list, a.From.List)
	if isElsewhere && !slices.Contains(a.From.Ancestors, m.SelfCheck.Lineage()) {
		return false // this member is a copy, and only its original was left behind
	}
	id, isCertain := joining.SurvivorOf(a.From, m.SelfCheck.Lineage())
	if _, isListed := m.Self.Cluster.Member(id); !isCertain && !isListed {
		return false // an operator would have no member to remove
	}
	return joining.Succeeds(a, m.Self.ClusterID, m.SelfCheck.Lineage()) && !m.isRidOf(id)
}

// isRidOf reports whether this cluster no longer has a member, whether it was removed or replaced. Until this member is
// ready, its list may also lack members whose addition it has not applied yet.
func (m *Responder) isRidOf(id uint64) bool {
	isReady := m.isReady()
	_, isListed := m.Self.Cluster.Member(id)
	return m.Self.Cluster.IsRemoved(id) || slices.Contains(m.Gone, id) || isReady && !isListed
}

// noteSuccessor is called with a caller of another lineage. This member may know no address of its successor. But a
// successor stops this member, so the word of a stranger does not count.
func (m *Responder) noteSuccessor(ctx context.Context, host string, from *peerpb.JoiningMachine) {
	own, _ := m.Self.Cluster.Member(m.Self.ID)
	seeksThis := len(from.PeerUrls) > 0 && overlap(from.Former, own.PeerURLs)
	if seeksThis && m.isSucceededBy(&peerpb.JoiningAnswer{From: from}) && m.Guard.CheckPeer(ctx, host) == nil {
		m.successor.Store(from)
		m.SelfCheck.SuspectSuccessor()
	}
}

// heirs returns the members of this cluster, for a caller whose cluster it succeeds.
func (m *Responder) heirs() (members []*pb.Member) {
	if !m.isReady() { // it may still be applying the log of the old cluster
		return nil
	}
	for _, one := range m.Self.Cluster.Members() {
		members = append(members, &pb.Member{ID: one.ID, PeerURLs: one.PeerURLs})
	}
	return members
}

// former returns the peer URLs of the members that this cluster has left behind, unless it is a copy.
func (m *Responder) former() []string {
	p := m.ancestry.Load()
	if !overlap(m.Self.Config.PeerURLs(), p.Home) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Former), func(u string) bool { return slices.Contains(p.NeverCall, u) })
}

// Inherit learns from the other members whom this cluster succeeds, so that it does not depend on the one that was
// forced. It returns once it knows, or when ctx ends.
func (m *Responder) Inherit(ctx context.Context) {
	for pause := searchInterval / 10; routine.Sleep(ctx, pause) == nil; pause = min(2*pause, checkInterval) {
		switch own := m.SelfCheck.Lineage(); {
		case own == m.Self.ClusterID || len(m.Record.Ancestors) > 0:
			return
		case own != 0 && m.isReady() && m.tryInherit(ctx):
			return
		}
	}
}

// tryInherit returns false if it must be repeated.
func (m *Responder) tryInherit(ctx context.Context) bool {
	answers, answered := m.askEverybody(ctx, false), map[uint64]bool{m.Self.ID: true}
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		from := answers[u].GetFrom()
		if from.GetLineage() != m.SelfCheck.Lineage() || len(from.PeerUrls) == 0 { // without URLs, it does not run yet
			continue
		}
		answered[from.MemberId] = true
		if len(from.Ancestors) > 0 {
			p := joining.AncestryOf(from)
			p.Survivor = cmp.Or(p.Survivor, from.MemberId) // under Upkeep 0.5.0, only the forced member has ancestors
			p.Home = m.Self.Config.PeerURLs()
			m.ancestry.Store(&p)
			return m.RecordFile.Change(func(r *lineage.Record) { r.Ancestry = p }) == nil
		}
	}
	return len(answered) >= len(m.Self.Cluster.Members())
}
