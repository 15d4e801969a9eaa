package joining

import (
	"cmp"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
)

// IsFrom reports whether an answer comes from a member of the given cluster and lineage.
func IsFrom(a *peerpb.JoiningAnswer, cluster, of uint64) bool {
	return a.From.ClusterId == cluster && lineage.Match(a.From.Lineage, of) &&
		refusal.Of(a) != refusal.OtherLineage
}

// Succeeds reports whether an answer comes from a cluster that was forced out of the given cluster and lineage.
func Succeeds(a *peerpb.JoiningAnswer, cluster, of uint64) bool {
	leftBehind := a.Left && refusal.Of(a) == refusal.OtherLineage
	return a.From.ClusterId == cluster && !IsFrom(a, cluster, of) &&
		(leftBehind || slices.Contains(a.From.Ancestors, of))
}

// SurvivorOf returns the ID of the member that was forced out of a lineage, according to a member of a successor. If an
// earlier release has not recorded this ID, the result is a guess.
func SurvivorOf(heir *peerpb.JoiningMachine, of uint64) (id uint64, isCertain bool) {
	id = AncestryOf(heir).SurvivorOf(cmp.Or(of, heir.ClusterId))
	return cmp.Or(id, heir.Survivor, heir.MemberId), id != 0
}

// AncestryOf returns the clusters that the cluster of a machine succeeds.
func AncestryOf(m *peerpb.JoiningMachine) lineage.Ancestry {
	return lineage.Ancestry{Ancestors: m.Ancestors, Survivors: m.Survivors, Survivor: m.Survivor, Former: m.Former}
}
