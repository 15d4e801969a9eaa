package responder

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// The data of a member overrides its flags. So machines that have each run alone, or were each restored alone, remain
// clusters of one when they get the flags for a common cluster. Their clients would get different data from each.
//
// Such a member refuses writes while another machine of its flags serves another cluster. It first asks when it has
// elected itself, and before it serves clients. So of two members that reach each other, the later one never accepts a
// write. The earlier one stops at its next question.
//
// Cluster IDs prove nothing here, because machines that have run with the default settings all have the same one. The
// rule ends when the cluster gets a second member. A forced member follows the rules of package lineage instead.

// Separate returns an error while this member must refuse writes because it is one of several separate clusters.
func (m *Responder) Separate() error {
	if err := m.separate.Load(); err != nil {
		return *err
	}
	return nil
}

// FindSeparate updates Separate once. The member must have applied its log.
func (m *Responder) FindSeparate(ctx context.Context) {
	if !m.wasAlwaysAlone() {
		m.separate.Store(nil)
		return
	}
	names, answers := m.namedMachines(), map[string]*peerpb.JoiningAnswer{}
	urls := slices.Sorted(maps.Keys(names))
	m.askAll(ctx, slices.DeleteFunc(slices.Clone(urls), m.isOwnFlag), false, answers)
	own := m.describe()
	at := slices.IndexFunc(urls, func(u string) bool {
		other := answers[u].GetFrom()
		if !other.GetHasLeader() || other.Run == m.run {
			return false
		}
		// The address may have been given to an unrelated machine.
		if m.Self.Config.Joins() {
			return slices.Equal(other.List, own.List)
		}
		return other.Name == names[u]
	})
	if at < 0 || !m.wasAlwaysAlone() { // the machine that has answered may have just been added
		m.separate.Store(nil)
		return
	}
	err := fmt.Errorf("this member refuses writes, because its data is that of a cluster of one, and its flags name "+
		"%s, which serves another cluster. That member %s, and this one %s. If that is intended, correct --join or "+
		"--initial-cluster. Otherwise, %s", urls[at], history(answers[urls[at]].From), history(own), rivalRemedy)
	if m.separate.Swap(&err) == nil {
		m.Self.Logger.Error("there are two clusters", zap.Error(err))
	}
}

// WatchSeparate repeats FindSeparate until ctx ends, or until the cluster gets a second member.
func (m *Responder) WatchSeparate(ctx context.Context) {
	defer m.separate.Store(nil)
	hasList := m.Self.Config.Joins() || len(m.Self.Config.InitialCluster) > 1
	for hasList && m.wasAlwaysAlone() && routine.Sleep(ctx, m.Self.Config.ElectionTimeout) == nil {
		m.FindSeparate(ctx)
	}
}

func (m *Responder) wasAlwaysAlone() bool {
	return len(m.Self.Cluster.Members()) == 1 && len(m.Self.Cluster.Removed()) == 0 && len(m.Record.Ancestors) == 0
}

// isOwnFlag reports whether the flags advertise a URL for this member.
func (m *Responder) isOwnFlag(u string) bool { return slices.Contains(m.Self.Config.PeerURLs(), u) }

// namedMachines returns the URLs in --join or --initial-cluster, with the names that the latter gives them. It returns
// none if the flag names only one machine.
func (m *Responder) namedMachines() map[string]string {
	names := map[string]string{}
	if m.Self.Config.Joins() {
		machines, _ := m.Self.Config.Machines() // none if the list cannot be read
		for _, machine := range machines {
			names[m.urlOf(machine)] = ""
		}
	} else {
		for _, one := range m.Self.Config.InitialCluster {
			names[one.PeerURLs[0]] = one.Name
		}
	}
	if len(names) < 2 {
		return nil
	}
	return names
}
