package joining

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/member"
)

// CallStrangers calls the machines in --join that are not members, until ctx ends. If all machines in the list have lost their data, nothing else
// keeps them from founding a second cluster. They wait only shortly for such a call (see boot.Join), so they are called as often as the transport
// calls a member that is down. It is enough that the leader does this, if there is one.
func (m *Member) CallStrangers(ctx context.Context) {
	aliases := map[string]time.Time{} // the entries at which a member has answered, although it is listed with another URL
	for pace.Sleep(ctx, m.Settings.ElectionTimeout/2) == nil {
		maps.DeleteFunc(aliases, func(_ string, answered time.Time) bool { return time.Since(answered) > checkInterval })
		answers := map[string]*peerpb.JoiningAnswer{}
		if m.IsLeader() || !m.HasLeader() {
			m.askAll(ctx, slices.DeleteFunc(m.strangers(), func(u string) bool { return !aliases[u].IsZero() }), answers)
		}
		var rival error
		for u, a := range answers {
			switch from := a.GetFrom(); {
			case from.GetClusterId() == m.ClusterID:
				aliases[u] = time.Now()
			case from.GetHasLeader():
				rival = fmt.Errorf("%s is one of this cluster's machines, but belongs to cluster %s, which accepts writes, too. Decide which "+
					"of the two has the right data, and delete the data of the other one", u, identity.Hex(from.ClusterId))
			}
		}
		m.setRival(rival)
	}
}

// Rival returns an error while a machine in --join belongs to another cluster that has a leader. This happens if a machine without data was
// started with a list that contained only itself.
func (m *Member) Rival() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.rival
}

func (m *Member) setRival(rival error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rival != nil && m.mu.rival == nil {
		m.Logger.Error("there are two clusters", zap.Error(rival))
	}
	m.mu.rival = rival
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
