package inspect

import (
	"context"
	"strings"
	"unicode"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Raft returns the progress of this member. On the leader, it also returns the progress of the other members.
func (m Inspector) Raft(_ context.Context, _ *inspectpb.RaftRequest) (*inspectpb.RaftResponse, error) {
	now := m.Node.Status()
	resp := &inspectpb.RaftResponse{
		Member: m.self(), Revisions: m.revisions(), Role: words(now.State), Leader: now.Lead, Term: now.Term, Vote: now.Vote,
		LastIndex: m.Node.Extent().Last, Committed: now.Commit, Applied: now.Applied, LeaderlessSince: m.LeaderlessSince(),
	}
	for _, other := range m.Cluster.Members() {
		if !other.IsLearner {
			resp.Voters++
		} else if other.ID == m.MemberID {
			resp.Role = "learner"
		}
		p := &inspectpb.Peer{
			Id: other.ID, Name: other.Name, ClientUrls: other.ClientURLs, Learner: other.IsLearner,
			Connected: other.ID == m.MemberID || !m.Transport.ActiveSince(other.ID).IsZero(),
		}
		if progress, leading := now.Progress[other.ID]; leading {
			p.State, p.Match, p.Next = words(progress.State), progress.Match, progress.Next
			p.Active = progress.RecentActive || other.ID == m.MemberID
		}
		resp.Peers = append(resp.Peers, p)
	}
	resp.Quorum = resp.Voters/2 + 1
	return resp, nil
}

// words converts raft's name of a state to plain text: "StatePreCandidate" becomes "pre-candidate".
func words(state string) string {
	var s strings.Builder
	for i, r := range strings.TrimPrefix(state, "State") {
		if i > 0 && unicode.IsUpper(r) {
			s.WriteByte('-')
		}
		s.WriteRune(unicode.ToLower(r))
	}
	return s.String()
}
