package responder

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// CallStrangers calls the machines in --join that are not members, until ctx ends. If all machines in the list have lost their data, nothing else
// keeps them from founding a second cluster. They wait only shortly for such a call (see boot.Join), so they are called as often as the transport
// calls a member that is down. It is enough that the leader does this, if there is one. The others call more rarely, to know their Rival.
// For the same purpose, members with and without --join call the other strangers.
func (m *Responder) CallStrangers(ctx context.Context) {
	last := map[string]*peerpb.JoiningAnswer{} // of the strangers
	quiet := map[string]time.Time{}            // the time of the last call, by URL
	for routine.Sleep(ctx, m.Self.Config.ElectionTimeout/2) == nil {
		// A pod is not ready while it has a Competitor.
		follows := m.hasLeader() && !m.Self.Node.IsLeader() && m.Self.Config.JoinStatefulSet == ""
		strangers := m.strangers()
		maps.DeleteFunc(last, func(u string, _ *peerpb.JoiningAnswer) bool { return !slices.Contains(strangers, u) })
		maps.DeleteFunc(quiet, func(_ string, at time.Time) bool { return time.Since(at) > checkInterval })
		answers := map[string]*peerpb.JoiningAnswer{}
		m.askAll(ctx, slices.DeleteFunc(strangers, func(u string) bool {
			isSameCluster := last[u].GetFrom().GetClusterId() != 0 && m.isSameCluster(last[u])
			return !quiet[u].IsZero() && (follows || isSameCluster || m.isListed(u) || !m.isInJoin(u))
		}), false, answers)
		for u, a := range answers {
			quiet[u] = time.Now()
			// A pod that restarts keeps its data, and is still a rival.
			if a != nil || m.Self.Config.JoinStatefulSet == "" {
				last[u] = a
			}
		}
		m.findRival(last)
	}
}

// strangers returns the URLs at which another cluster may run: the machines in --join, the peers at whose addresses
// somebody else answers, and the members that this one has left behind. It leaves out this member and those that it
// reaches.
func (m *Responder) strangers() (urls []string) {
	machines, _ := m.Self.Config.Machines() // none if the list cannot be read
	reached := slices.DeleteFunc(m.Self.Cluster.Members(), func(one membership.Member) bool {
		return one.ID != m.Self.ID && m.Self.Transport.ActiveSince(one.ID).IsZero()
	})
	for _, machine := range machines {
		urls = append(urls, m.urlOf(machine))
	}
	for _, one := range m.Self.Cluster.Members() {
		if m.Self.Transport.MeetsStranger(one.ID) {
			urls = append(urls, one.PeerURLs...)
		}
	}
	urls = append(urls, m.former()...) // they may not know this member, or may have been forced, too
	return slices.DeleteFunc(urls, func(u string) bool { return hasURL(reached, u) })
}

// isInJoin reports whether --join contains a URL.
func (m *Responder) isInJoin(u string) bool {
	machines, _ := m.Self.Config.Machines() // none if the list cannot be read
	return slices.ContainsFunc(machines, func(machine string) bool { return m.urlOf(machine) == u })
}

// peerAt returns the other member that has a URL.
func (m *Responder) peerAt(u string) (peer membership.Member, found bool) {
	for _, one := range m.Self.Cluster.Members() {
		if one.ID != m.Self.ID && !slices.Contains(m.Gone, one.ID) && slices.Contains(one.PeerURLs, u) {
			return one, true
		}
	}
	return membership.Member{}, false
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(one string) bool { return slices.Contains(b, one) })
}

// isListed reports whether the member list contains a URL. The transport then calls it often enough.
func (m *Responder) isListed(u string) bool { return hasURL(m.Self.Cluster.Members(), u) }

func hasURL(members []membership.Member, u string) bool {
	return slices.ContainsFunc(members, func(one membership.Member) bool { return slices.Contains(one.PeerURLs, u) })
}
