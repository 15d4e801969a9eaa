package joining

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
)

// Succeeds reports whether an answer comes from a cluster that was forced out of the given cluster and lineage.
func Succeeds(a *peerpb.JoiningAnswer, cluster, of uint64) bool {
	leftBehind := a.Left && refusal.Of(a) == refusal.OtherLineage
	return a.From.ClusterId == cluster && !IsFrom(a, cluster, of) &&
		(leftBehind || slices.Contains(a.From.Ancestors, of))
}

// isSucceededBy is Succeeds for this member. It is false once this side has been chosen, and if two members were
// forced, because each has removed the other.
func (m *Responder) isSucceededBy(a *peerpb.JoiningAnswer) bool {
	list, _ := m.Settings.Machines() // none if the list cannot be read
	isElsewhere := len(list) > 0 && len(a.From.List) > 0 && !overlap(list, a.From.List)
	if isElsewhere && !slices.Contains(a.From.Ancestors, m.Lineage()) {
		return false // this member is a copy, and only its original was left behind
	}
	id, isCertain := SurvivorOf(a.From, m.Lineage())
	if _, isListed := m.Cluster.Member(id); !isCertain && !isListed {
		return false // an operator would have no member to remove
	}
	return Succeeds(a, m.ClusterID, m.Lineage()) && !m.isRidOf(id)
}

// isRidOf reports whether this cluster no longer has a member, whether it was removed or replaced. Until this member is
// ready, its list may also lack members whose addition it has not applied yet.
func (m *Responder) isRidOf(id uint64) bool {
	isReady := m.IsReady()
	_, isListed := m.Cluster.Member(id)
	return m.Cluster.IsRemoved(id) || slices.Contains(m.Gone, id) || isReady && !isListed
}

// SurvivorOf returns the ID of the member that was forced out of a lineage, according to a member of a successor. If an
// earlier release has not recorded this ID, the result is a guess.
func SurvivorOf(heir *peerpb.JoiningMachine, of uint64) (id uint64, isCertain bool) {
	id = ancestryOf(heir).SurvivorOf(cmp.Or(of, heir.ClusterId))
	return cmp.Or(id, heir.Survivor, heir.MemberId), id != 0
}

func ancestryOf(m *peerpb.JoiningMachine) lineage.Ancestry {
	return lineage.Ancestry{Ancestors: m.Ancestors, Survivors: m.Survivors, Survivor: m.Survivor, Former: m.Former}
}

// noteSuccessor is called with a caller of another lineage. This member may know no address of its successor. But a
// successor stops this member, so the word of a stranger does not count.
func (m *Responder) noteSuccessor(ctx context.Context, host string, from *peerpb.JoiningMachine) {
	own, _ := m.Cluster.Member(m.ID)
	seeksThis := len(from.PeerUrls) > 0 && overlap(from.Former, own.PeerURLs)
	if seeksThis && m.isSucceededBy(&peerpb.JoiningAnswer{From: from}) && m.Guard.CheckPeer(ctx, host) == nil {
		m.successor.Store(from)
		m.SuspectSuccessor()
	}
}

// heirs returns the members of this cluster, for a caller whose cluster it succeeds.
func (m *Responder) heirs() (members []*pb.Member) {
	if !m.IsReady() { // it may still be applying the log of the old cluster
		return nil
	}
	for _, one := range m.Cluster.Members() {
		members = append(members, &pb.Member{ID: one.ID, PeerURLs: one.PeerURLs})
	}
	return members
}

// former returns the peer URLs of the members that this cluster has left behind, unless it is a copy.
func (m *Responder) former() []string {
	p := m.ancestry.Load()
	if !overlap(m.Settings.PeerURLs(), p.Home) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Former), func(u string) bool { return slices.Contains(p.NeverCall, u) })
}

// Inherit learns from the other members whom this cluster succeeds, so that it does not depend on the one that was
// forced. It returns once it knows, or when ctx ends.
func (m *Responder) Inherit(ctx context.Context) {
	for pause := searchInterval / 10; routine.Sleep(ctx, pause) == nil; pause = min(2*pause, checkInterval) {
		switch own := m.Lineage(); {
		case own == m.ClusterID || len(m.Record.Ancestors) > 0:
			return
		case own != 0 && m.IsReady() && m.tryInherit(ctx):
			return
		}
	}
}

// tryInherit returns false if it must be repeated.
func (m *Responder) tryInherit(ctx context.Context) bool {
	answers, answered := m.askEverybody(ctx, false), map[uint64]bool{m.ID: true}
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		from := answers[u].GetFrom()
		if from.GetLineage() != m.Lineage() || len(from.PeerUrls) == 0 { // without URLs, it does not run yet
			continue
		}
		if answered[from.MemberId] = true; len(from.Ancestors) > 0 {
			p := ancestryOf(from)
			p.Survivor = cmp.Or(p.Survivor, from.MemberId) // under Upkeep 0.5.0, only the forced member has ancestors
			p.Home = m.Settings.PeerURLs()
			m.ancestry.Store(&p)
			return m.ChangeRecord(func(r *lineage.Record) { r.Ancestry = p }) == nil
		}
	}
	return len(answered) >= len(m.Cluster.Members())
}
