package responder

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// Survey asks all machines that this member can find.
func (m *Responder) Survey(ctx context.Context) (s joining.Survey) {
	answers := m.askEverybody(ctx, true)
	if caller := m.successor.Swap(nil); caller != nil && answers[caller.PeerUrls[0]] == nil {
		answers[caller.PeerUrls[0]] = &peerpb.JoiningAnswer{From: caller}
	}
	for _, a := range answers {
		if a != nil && m.isSameCluster(a) {
			s.Removed = append(s.Removed, a.Removed...)
		}
	}
	for u, survivor := range m.SelfCheck.Successors() {
		if m.isRidOf(survivor) || slices.Contains(s.Removed, survivor) {
			s.Obsolete = append(s.Obsolete, u)
		}
	}
	s.Successors = lineage.Successors{}
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		a := answers[u]
		if a == nil {
			if !m.Self.Config.Joins() || m.isInJoin(u) {
				s.Silent = append(s.Silent, u)
			}
			continue
		}
		s.Answered = append(s.Answered, u)
		if m.isSameCluster(a) {
			s.Obsolete = append(s.Obsolete, u)
		}
		switch from := a.From; {
		case from.ClusterId != m.Self.ClusterID || from.Run == m.run:
		case m.isSucceededBy(a):
			m.addSuccessor(&s, u, a)
		case m.isSameCluster(a):
			s.Runs = s.Runs || takesWrites(from)
			s.HasRun = s.HasRun || from.Lineage != 0 && from.LogTerm != 1
		case from.Lineage == m.Self.ClusterID:
			s.Awaited = s.Awaited || a.Awaited && from.HasLeader
		case m.Record.Restored != 0 && lineage.IsLater(from.Lineage, cmp.Or(s.Later, m.SelfCheck.Lineage())):
			s.Later = from.Lineage
		}
	}
	maps.DeleteFunc(s.Successors, func(u string, _ uint64) bool {
		return answers[u] != nil && m.isSameCluster(answers[u])
	})
	return s
}

// addSuccessor adds the answer of a successor to a survey, unless the other members have removed the forced one.
func (m *Responder) addSuccessor(s *joining.Survey, url string, a *peerpb.JoiningAnswer) {
	survivor, _ := joining.SurvivorOf(a.From, m.SelfCheck.Lineage())
	if slices.Contains(s.Removed, survivor) {
		return
	}
	s.Successors[url] = survivor
	for _, one := range a.Members {
		for _, at := range one.PeerURLs {
			s.Successors[at] = survivor
		}
	}
	if takesWrites(a.From) {
		s.Writer = url
		s.Revisions = fmt.Sprintf("That cluster %s, and this member %s", history(a.From), revisionOf(m.describe()))
	}
}

// takesWrites reports whether a member serves clients, and has a majority.
func takesWrites(m *peerpb.JoiningMachine) bool { return m.HasLeader && !m.Starting }
