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
// calls a member that is down. It is enough that the leader does this, if there is one. In a StatefulSet, all members do it, because each of them
// has to know its Rival.
func (m *Member) CallStrangers(ctx context.Context) {
	clusters := map[string]uint64{}    // of the strangers, according to their last answers
	answered := map[string]time.Time{} // when a stranger has last answered as a member of this cluster, which lists it with another URL
	for pace.Sleep(ctx, m.Settings.ElectionTimeout/2) == nil {
		if m.HasLeader() && !m.IsLeader() && m.Settings.JoinStatefulSet == "" {
			continue
		}
		strangers := m.strangers()
		maps.DeleteFunc(clusters, func(u string, _ uint64) bool { return !slices.Contains(strangers, u) })
		maps.DeleteFunc(answered, func(_ string, at time.Time) bool { return time.Since(at) > checkInterval })
		answers := map[string]*peerpb.JoiningAnswer{}
		m.askAll(ctx, slices.DeleteFunc(strangers, func(u string) bool { return !answered[u].IsZero() }), answers)
		for u, a := range answers {
			if a == nil {
				continue
			}
			if clusters[u] = a.From.ClusterId; a.From.ClusterId == m.ClusterID {
				answered[u] = time.Now()
			}
		}
		m.findRival(clusters)
	}
}

// Rival returns an error while a machine in --join belongs to another cluster. This happens if a machine without data was started with a list
// that contained only itself.
func (m *Member) Rival() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.rival
}

func (m *Member) findRival(clusters map[string]uint64) {
	var rival error
	for u, cluster := range clusters {
		if cluster != 0 && cluster != m.ClusterID {
			rival = fmt.Errorf("%s is one of this cluster's machines, but has the data of cluster %s. If that is intended, remove it from --join. "+
				"Otherwise, decide which of the two clusters is right, and delete the data of the other one", u, identity.Hex(cluster))
		}
	}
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
