package integrity

import (
	"cmp"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
)

// Panel is the result of Choose. It has the IDs of members.
type Panel struct {
	// Sources can give a copy of their database, the most credible one first. Their histories may still differ.
	Sources []uint64
	// Excused do not count when the histories are compared to find a majority.
	Excused []uint64
	// Convincing means that the sources may overrule the doubted members without the consent of an operator.
	Convincing bool
}

// ChooseWitnesses returns the witnesses against the doubted members, given the figures of all members.
//
// A member that knows of its own damage has no say. If that is true of all doubted members, nearly any copy is better
// than theirs, so no majority is needed. Only a single source that waits for a comparison is not convincing while
// another member is away: the copy would repeat its damage, and the two would outvote the member that returns.
//
// Otherwise the sources must be a majority. If all of them have unconfirmed data, one may have copied its damage to the
// rest, so they cannot overrule a member that its own checksums confirm.
func ChooseWitnesses(all []*schedulepb.Figures, doubted ...uint64) Panel {
	var p Panel
	var sources, defendants []*schedulepb.Figures
	var away []uint64
	for _, f := range all {
		switch {
		case f.NotStarted:
		case f.Damage != "":
			p.Excused = append(p.Excused, f.Member)
		case slices.Contains(doubted, f.Member):
			defendants = append(defendants, f)
		case health.Of(f).IsDown():
			away = append(away, f.Member)
		default:
			sources = append(sources, f)
		}
	}
	slices.SortStableFunc(sources, func(a, b *schedulepb.Figures) int { return cmp.Compare(rank(a), rank(b)) })
	for _, f := range sources {
		p.Sources = append(p.Sources, f.Member)
	}
	if len(defendants) == 0 {
		sound := slices.DeleteFunc(sources, (*schedulepb.Figures).GetCorrupt)
		p.Convincing = len(sound) > 1 || len(sound) == 1 && (!sound[0].WantsComparison || len(away) == 0)
		p.Excused = append(p.Excused, away...)
		return p
	}
	isMajority := len(sources) > len(p.Excused)+len(defendants)+len(away)
	confirmed := slices.ContainsFunc(sources, func(f *schedulepb.Figures) bool { return !f.Unconfirmed })
	defended := slices.ContainsFunc(defendants, func(f *schedulepb.Figures) bool {
		return f.ChecksItself && !f.Unconfirmed
	})
	p.Convincing = isMajority && (confirmed || !defended)
	return p
}

// Agreeing returns the sources that have the history of the majority, the most credible one first.
func (p Panel) Agreeing(v Verdict) (sources []Participant) {
	for _, id := range p.Sources {
		if at := slices.IndexFunc(v.Healthy, func(m Participant) bool { return m.ID == id }); at >= 0 {
			sources = append(sources, v.Healthy[at])
		}
	}
	return sources
}

// rank is lower for a better source.
func rank(f *schedulepb.Figures) int {
	switch {
	case f.Corrupt: // it may differ in its users, which a comparison of the histories does not show
		return 4
	case f.IsLearner:
		return 3
	case f.Unconfirmed:
		return 2
	case f.IsLeader: // a copy would delay all writes
		return 1
	}
	return 0
}
