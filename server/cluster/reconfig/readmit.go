package reconfig

import (
	"context"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// A member that has lost its log rejoins under a new ID, which has never voted:
//
//	voter a ── removed ──► (none) ── added ──► learner b ── has received the state and caught up ──► voter b
//
// The other members must commit the removal without this one. If they are not a majority, the removal fails, and nothing has changed. The
// quorum never becomes larger than before. Each step first checks which steps are already complete, so that the next start can continue
// after an interruption at any point.

// Readmit replaces a member that has lost its log with a learner at the same peer URLs. It returns an error if the lost member is running.
func (m Changer) Readmit(ctx context.Context, lost uint64, peerURLs []string) error {
	return m.readmit(ctx, lost, peerURLs, false)
}

// AdmitJoining adds a machine without data that was started with --join, as a learner. If a member that does not run has its peer URLs, the
// learner replaces it. The cluster may promote and remove the learner by itself.
func (m Changer) AdmitJoining(ctx context.Context, peerURLs []string) error {
	return m.readmit(ctx, 0, peerURLs, true)
}

func (m Changer) readmit(ctx context.Context, lost uint64, peerURLs []string, joins bool) error {
	if err := m.Self.Node.LinearizableRead(ctx); err != nil {
		return err
	}
	added, joined := false, joins
	for _, one := range m.Self.Cluster.Members() {
		isThere := identity.Match(one.PeerURLs, peerURLs)
		switch {
		case !isThere && one.ID != lost:
			continue
		case isThere && one.IsLearner && !one.HasPublished() && one.ID != lost && !joins:
			// An earlier attempt has added this learner, but was interrupted before the learner ran. A machine that joins may have run under this
			// ID and lost its disk again, so it always gets a new one.
			added = true
			continue
		case !m.Self.Transport.ActiveSince(one.ID).IsZero():
			return status.Errorf(codes.FailedPrecondition, "member %s is running at %v", identity.Hex(one.ID), one.PeerURLs)
		}
		if err := m.Self.Cluster.CheckLearners(); err != nil && !one.IsLearner {
			return err // otherwise, the member would be removed, but could not be added again
		}
		if err := m.remove(ctx, 0, one.ID, true); err != nil {
			return err
		}
		joined = joined || one.Joined
	}
	if added {
		return nil
	}
	_, _, err := m.add(ctx, peerURLs, true, joined)
	return err
}

// RegainVote makes this member, which was readmitted as a learner, a voter again once it has caught up. If mayStay returns true, another
// member has taken its place, and it stays a learner. RegainVote returns false if ctx ends first.
func (m Changer) RegainVote(ctx context.Context, mayStay func() bool, logger *zap.Logger) bool {
	for !m.isVoter() {
		if mayStay() {
			logger.Info("the cluster has the wanted number of voters, so this member stays a learner")
			return true
		}
		_, err := m.Promote(ctx, m.Self.ID)
		if err == nil {
			break
		}
		logger.Info("this member cannot be promoted yet", zap.Error(err))
		if routine.Sleep(ctx, proposal.RetryInterval) != nil {
			return false
		}
	}
	logger.Info("this member is a voter again", zap.String("local-member-id", identity.Hex(m.Self.ID)))
	return true
}

// isVoter reports whether this member is a voter. An earlier promotion may have succeeded, although this member has received an error or
// has ended before the response.
func (m Changer) isVoter() bool {
	self, found := m.Self.Cluster.Member(m.Self.ID)
	return found && !self.IsLearner
}
