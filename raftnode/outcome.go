package raftnode

import (
	"errors"
	"slices"
)

// After an error of Propose, the caller may need to know whether the command has an effect. There are two ways to find out:
//
//   - NeverApplied reports whether the error itself proves that the command has none.
//   - After any other error, the command may be in the log. Term returns the last term in which it can have been added, because this member
//     does not ship a command after its call has returned. So once this member has applied an entry of a later term (see Reached), it
//     has also applied the command, or the command is lost.

// NeverApplied reports whether an error of Propose, ProposeAsLeader or ProposeConfChangeAsLeader proves that the
// command was not applied and never will be.
func NeverApplied(err error) bool {
	return slices.ContainsFunc([]error{
		ErrLeaderChanged, ErrNotLeader, ErrNotProposed, ErrPlainLog, ErrRequestTooLarge, ErrTooManyRequests,
		ErrTransferring, ErrLeaseEnding,
	}, func(certain error) bool { return errors.Is(err, certain) })
}
