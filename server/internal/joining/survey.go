package joining

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/internal/lineage"
)

// Survey is what a member finds at the addresses of its cluster, and of the successors that it remembers.
type Survey struct {
	Answered []string // the URLs at which a machine has answered
	Silent   []string // the other URLs; with --join, only those in the list, because a copy still knows its original
	Fellows  []string // the URLs at which a member of this cluster has answered
	// Successors are all members of the forced successors of which one answers. Choice explains how to keep either side.
	Successors lineage.Successors
	Choice     error
	// Runs means that a member of this cluster serves clients, and has just been answered by a majority.
	Runs bool

	// The other fields are for a member that was just restored.

	HasRun  bool   // a leader has written to the log of a member with the same lineage
	Later   uint64 // the lineage of the latest cluster that was restored from the same snapshot after this one, or 0
	Awaited bool   // a running cluster that knows of no restore lists this member, and has never heard from it
}

// Survey asks all machines that this member can find.
func (m *Member) Survey(ctx context.Context) (s Survey) {
	answers := m.askEverybody(ctx, true)
	if caller := m.successor.Swap(nil); caller != nil && answers[caller.PeerUrls[0]] == nil {
		answers[caller.PeerUrls[0]] = &peerpb.JoiningAnswer{From: caller}
	}
	s.Successors = lineage.Successors{}
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		a := answers[u]
		if a == nil {
			if !m.Settings.Joins() || m.isInJoin(u) {
				s.Silent = append(s.Silent, u)
			}
			continue
		}
		s.Answered = append(s.Answered, u)
		if m.isFellow(a) {
			s.Fellows = append(s.Fellows, u)
		}
		switch from := a.From; {
		case from.ClusterId != m.ClusterID || from.Run == m.run:
		case m.isSucceededBy(a):
			s.Successors[u] = survivorOf(from)
			for _, one := range a.Members {
				for _, at := range one.PeerURLs {
					s.Successors[at] = survivorOf(from)
				}
			}
			s.Choice = fmt.Errorf("this member takes no writes, because %s runs in a cluster that --force-new-cluster "+
				"has made from this one. The forced cluster %s, and this member %s. To keep the forced cluster, stop "+
				"this member, move --data-dir %q away, and add it there. To keep the old cluster, stop the members of "+
				"the forced one, restart this member if it does not continue by itself, and remove the forced member",
				u, revisionOf(from), revisionOf(m.describe()), m.Settings.DataDir)
		case m.isFellow(a):
			s.Runs = s.Runs || from.HasLeader && from.Thorough && !from.Starting
			s.HasRun = s.HasRun || from.Lineage != 0 && from.LogTerm != 1
		case from.Lineage == m.ClusterID:
			s.Awaited = s.Awaited || a.Awaited && from.HasLeader
		case m.Record.Restored != 0 && lineage.IsLater(from.Lineage, cmp.Or(s.Later, m.Lineage())):
			s.Later = from.Lineage
		}
	}
	return s
}
