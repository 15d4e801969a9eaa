package reconfig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// ErrOutdated means that the members have changed since the change was planned, so it is no longer necessary.
var ErrOutdated = errors.New("the members have changed meanwhile")

// notReadyTimeout limits the time for which Replace repeats a change that the cluster is not ready for. Members must have been connected for
// connectedLongEnough, which is not the case after an election or a short interruption.
const notReadyTimeout = 4 * connectedLongEnough

// Replace removes the member old, and then promotes the learner next. Either of them may be 0. Only the leader can do this, and only while it
// leads without interruption: a decision that comes from an earlier term may no longer be right.
//
// The removal comes first. Suppose that m3 is lost, and that m4 replaces it:
//
//	removed first     m1 m2      both are needed, as before
//	promoted first    m1 m2 m3 m4      m1, m2 and m4 are needed, so the loss of m4 would stop m1 and m2
//
// So at no time does the cluster depend on a member on which it did not depend before. The learner must have caught up before the removal, so
// the promotion follows immediately. If it fails all the same, removed is true.
func (m Changer) Replace(ctx context.Context, old, next uint64) (removed bool, err error) {
	term := m.Self.Node.LeadingTerm()
	if term == 0 {
		return false, raftnode.ErrNotLeader
	}
	if err := m.Self.Node.LinearizableRead(ctx); err != nil { // proves that a majority follows this member
		return false, err
	}
	if next != 0 {
		if err := retry(ctx, func() error { _, err := m.readyLearner(ctx, next); return err }); err != nil {
			return false, outdated(err)
		}
	}
	if old != 0 {
		if next != 0 && !m.Self.Transport.ActiveSince(old).IsZero() && !m.Self.Transport.LogStalled(old) {
			return false, fmt.Errorf("%w: member %x answers again", ErrOutdated, old)
		}
		if err := retry(ctx, func() error { return m.remove(ctx, term, old, true) }); err != nil {
			return false, outdated(err)
		}
	}
	if next != 0 {
		err := retry(ctx, func() error { _, err := m.promoteIn(ctx, term, next); return err })
		// The learner may have promoted itself after a readmission.
		if err != nil && !errors.Is(err, membership.ErrNotLearner) {
			return old != 0, outdated(err)
		}
	}
	return old != 0, nil
}

// outdated adds ErrOutdated to an error that is caused by a change of the membership that an operator or a member has made at the same time.
func outdated(err error) error {
	for _, changed := range []error{membership.ErrNotLearner, membership.ErrMemberNotFound, membership.ErrIDRemoved} {
		if errors.Is(err, changed) {
			return fmt.Errorf("%w: %w", ErrOutdated, err)
		}
	}
	return err
}

// retry repeats a change while the cluster is not ready for it.
func retry(ctx context.Context, change func() error) error {
	for end := time.Now().Add(notReadyTimeout); ; {
		err := change()
		notReady := errors.Is(err, membership.ErrUnhealthy) || errors.Is(err, membership.ErrLearnerNotReady)
		if !notReady || time.Now().After(end) || routine.Sleep(ctx, proposal.RetryInterval) != nil {
			return err
		}
	}
}
