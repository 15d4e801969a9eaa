package responder

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// Rival returns an error while another cluster runs on one of this cluster's machines, or counts this machine as its
// own. The member learns this from the answers to CallStrangers, and from the questions of the other side.
func (m *Responder) Rival() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rivalLocked()
}

func (m *Responder) rivalLocked() error {
	if m.mu.rival == nil && m.isRecent(m.mu.called) {
		return m.mu.caller
	}
	return m.mu.rival
}

// isRecent reports whether a caller may still be running, although it has not called again.
func (m *Responder) isRecent(call time.Time) bool {
	return time.Since(call) < checkInterval+2*reachTimeout+m.Self.Config.ElectionTimeout
}

// Competitor is Rival, but only for a cluster that may serve clients at an address that no member of this one has.
func (m *Responder) Competitor() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isRecent(m.mu.competed) {
		return cmp.Or(m.mu.competitor, m.mu.caller)
	}
	return m.mu.competitor
}

// noteCaller records a question from another cluster. A Competitor takes a pod out of its Service, so the word of a
// stranger does not count for that.
func (m *Responder) noteCaller(ctx context.Context, host string, from *peerpb.JoiningMachine) {
	if len(from.PeerUrls) == 0 { // it does not run yet
		return
	}
	rival := m.describeRival(from.PeerUrls[0], from)
	list, _ := m.Self.Config.Machines() // none if the list cannot be read
	mayServe := from.ClusterId != m.Self.ClusterID || from.HasLeader
	competes := mayServe && overlap(list, from.List) && !m.isListed(from.PeerUrls[0]) &&
		m.Guard.CheckPeer(ctx, host) == nil
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logRivalLocked(rival)
	m.mu.caller, m.mu.called = rival, time.Now()
	if competes {
		m.mu.competed = m.mu.called
	}
}

func (m *Responder) findRival(answers map[string]*peerpb.JoiningAnswer) {
	var rival, competitor error
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a.GetFrom().GetClusterId() == 0 || m.isSameCluster(a):
		case a.From.ClusterId != m.Self.ClusterID && !m.isListed(u) && !m.isInJoin(u):
			// A former address is in use again.
		case a.From.ClusterId == m.Self.ClusterID && !a.From.HasLeader:
			rival = cmp.Or(rival, m.describeRival(u, a.From))
		default:
			if rival = m.describeRival(u, a.From); !m.isListed(u) && m.isInJoin(u) {
				competitor = rival
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logRivalLocked(rival)
	m.mu.rival, m.mu.competitor = rival, competitor
}

func (m *Responder) logRivalLocked(rival error) {
	if rival != nil && m.rivalLocked() == nil {
		m.Self.Logger.Error("there are two clusters", zap.Error(rival))
	}
}

const rivalRemedy = "stop the members of the cluster that you do not want to keep, move their data away, and add " +
	"them to the other one"

// describeRival says how a member of another cluster differs from this one, and what to do.
func (m *Responder) describeRival(url string, other *peerpb.JoiningMachine) error {
	own := m.describe()
	sides := fmt.Sprintf("That member %s, and this one %s", history(other), history(own))
	switch {
	case other.ClusterId != m.Self.ClusterID:
		return fmt.Errorf("%s shares machines with this cluster, but has the data of cluster %s. %s. If that is "+
			"intended, correct --join and the member lists. Otherwise, %s",
			url, identity.Hex(other.ClusterId), sides, rivalRemedy)
	case areOfOneRestore(own, other):
		return fmt.Errorf("%s was restored from another snapshot, with other flags, or by another release. %s. "+
			"Restore all members from the same one, with the same command", url, sides)
	}
	return fmt.Errorf("%s runs in another cluster with the same ID, because one of the two was made with "+
		"--force-new-cluster, from a snapshot, or from copied disks. %s: %s", url, sides, rivalRemedy)
}

// areOfOneRestore reports whether two rivals were probably meant to form one restored cluster. Members of two
// restores of one snapshot have the same revision, and both have had a leader.
func areOfOneRestore(a, b *peerpb.JoiningMachine) bool {
	if a.Restored == 0 || b.Restored == 0 || len(a.Ancestors)+len(b.Ancestors) > 0 {
		return false
	}
	return a.Restored != b.Restored || a.LogTerm == 1 || b.LogTerm == 1
}

// history continues a sentence about a member with its origin and its revision.
func history(of *peerpb.JoiningMachine) string {
	switch {
	case len(of.Ancestors) > 0 && of.Restored != 0 && of.Revision >= of.Restored:
		// The revision itself says nothing about the writes, because forcing has raised it.
		return fmt.Sprintf("was forced at revision %d and has taken %s since", of.Restored,
			english.Plural(int(of.Revision-of.Restored), "write", ""))
	case len(of.Ancestors) > 0:
		return "was forced and " + revisionOf(of)
	case of.Restored != 0:
		return fmt.Sprintf("was restored at revision %d and %s", of.Restored, revisionOf(of))
	}
	return revisionOf(of)
}

func revisionOf(m *peerpb.JoiningMachine) string {
	if m.Revision == 0 {
		return "does not report its revision"
	}
	return fmt.Sprint("has revision ", m.Revision)
}
