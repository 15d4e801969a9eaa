package joining

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/member"
)

// CallStrangers calls the machines in --join that are not members, until ctx ends. If all machines in the list have lost their data, nothing else
// keeps them from founding a second cluster. They wait only shortly for such a call (see boot.Join), so they are called as often as the transport
// calls a member that is down. It is enough that the leader does this, if there is one.
func (m *Member) CallStrangers(ctx context.Context) {
	aliases := map[string]time.Time{} // the entries at which a member has answered, although it is listed with another URL
	for pace.Sleep(ctx, m.Settings.ElectionTimeout/2) == nil {
		if m.HasLeader() && !m.IsLeader() {
			continue
		}
		maps.DeleteFunc(aliases, func(_ string, answered time.Time) bool { return time.Since(answered) > checkInterval })
		answers := map[string]*peerpb.JoiningAnswer{}
		m.askAll(ctx, slices.DeleteFunc(m.strangers(), func(u string) bool { return !aliases[u].IsZero() }), answers)
		for u, a := range answers {
			if a.GetFrom().GetClusterId() == m.ClusterID {
				aliases[u] = time.Now()
			}
		}
	}
}

// strangers returns the URLs of the machines in --join that the member list does not contain.
func (m *Member) strangers() (urls []string) {
	machines, _ := m.Settings.Machines() // none if the list cannot be read
	members := m.Cluster.Members()
	for _, machine := range machines {
		u := m.urlOf(machine)
		if !slices.ContainsFunc(members, func(one member.Member) bool { return slices.Contains(one.PeerURLs, u) }) {
			urls = append(urls, u)
		}
	}
	return urls
}
