package joining

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/member"
)

// CallStrangers calls the machines in --join that are not members, until ctx ends. If all machines in the list have lost their data, nothing else
// keeps them from founding a second cluster. They wait only shortly for such a call (see boot.Join), so they are called as often as the transport
// calls a member that is down. It is enough that the leader does this, if there is one. The others call more rarely, to know their Rival.
func (m *Member) CallStrangers(ctx context.Context) {
	last := map[string]*peerpb.JoiningAnswer{} // of the strangers
	quiet := map[string]time.Time{}            // the time of the last call, by URL
	for routine.Sleep(ctx, m.Settings.ElectionTimeout/2) == nil {
		follows := m.HasLeader() && !m.IsLeader() && m.Settings.JoinStatefulSet == "" // a pod is not ready while it has a Competitor
		strangers := m.strangers()
		maps.DeleteFunc(last, func(u string, _ *peerpb.JoiningAnswer) bool { return !slices.Contains(strangers, u) })
		maps.DeleteFunc(quiet, func(_ string, at time.Time) bool { return time.Since(at) > checkInterval })
		answers := map[string]*peerpb.JoiningAnswer{}
		m.askAll(ctx, slices.DeleteFunc(strangers, func(u string) bool {
			return !quiet[u].IsZero() && (follows || m.isListed(u) || last[u].GetFrom().GetClusterId() != 0 && m.isFellow(last[u]))
		}), false, answers)
		for u, a := range answers {
			quiet[u] = time.Now()
			if a != nil || m.Settings.JoinStatefulSet == "" { // a pod that restarts keeps its data, and is still a rival
				last[u] = a
			}
		}
		m.findRival(last)
	}
}

// Rival returns an error while a machine in --join belongs to another cluster. This happens if a machine without data was started with a list
// that contained only itself, or if a member was forced to continue alone although the others were not lost.
func (m *Member) Rival() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.rival
}

// Competitor is Rival, but only for a cluster that may serve clients at an address that no member of this one has.
func (m *Member) Competitor() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.competitor
}

func (m *Member) findRival(answers map[string]*peerpb.JoiningAnswer) {
	var rival, competitor error
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a.GetFrom().GetClusterId() == 0 || m.isFellow(a):
			continue
		case a.From.ClusterId != m.ClusterID:
			rival = fmt.Errorf("%s is one of this cluster's machines, but has the data of cluster %s. If that is intended, remove it from --join. "+
				"Otherwise, decide which of the two clusters is right, and delete the data of the other one", u, identity.Hex(a.From.ClusterId))
		case a.From.HasLeader:
			rival = fmt.Errorf("%s is one of this cluster's machines, but runs in another cluster with the same ID, because one of the two was made "+
				"with --force-new-cluster, from a snapshot, or from copied disks. Decide which cluster is right, and delete the data of the other one", u)
		default:
			rival = cmp.Or(rival, fmt.Errorf("%s has the data of another cluster with the same ID, which has no leader. If this cluster is the right "+
				"one, move the data of that machine away, so that it joins", u))
			continue
		}
		if !m.isListed(u) {
			competitor = rival
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if rival != nil && m.mu.rival == nil {
		m.Logger.Error("there are two clusters", zap.Error(rival))
	}
	m.mu.rival, m.mu.competitor = rival, competitor
}

// strangers returns the URLs of the machines in --join, except for those of this member and of the members that it reaches.
func (m *Member) strangers() (urls []string) {
	machines, _ := m.Settings.Machines() // none if the list cannot be read
	reached := slices.DeleteFunc(m.Cluster.Members(), func(one member.Member) bool {
		return one.ID != m.ID && m.Transport.ActiveSince(one.ID).IsZero()
	})
	for _, machine := range machines {
		if u := m.urlOf(machine); !hasURL(reached, u) {
			urls = append(urls, u)
		}
	}
	return urls
}

// isListed reports whether the member list contains a URL. The transport then calls it often enough.
func (m *Member) isListed(u string) bool { return hasURL(m.Cluster.Members(), u) }

func hasURL(members []member.Member, u string) bool {
	return slices.ContainsFunc(members, func(one member.Member) bool { return slices.Contains(one.PeerURLs, u) })
}
