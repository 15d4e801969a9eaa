package selfcheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// A restored member derives its lineage from its snapshot, because it must agree with members that are restored later.
// This is only a guess. Until a leader has written to its log, the member corrects it and starts again, if it meets
//
//	a member of its lineage that knows a longer log of it   the snapshot was restored again: it takes the next lineage
//	a member with one of those next lineages                it takes this lineage
//	a cluster that waits for its first start                the others were restored under a program without lineages:
//	                                                        it joins them, and takes their database in case it differs

var errOutrun = errors.New("this member was restored from a snapshot, but other members still run with their data " +
	"from before: stop or restore all of them, and start this member again")

// isJustRestored reports whether this member has data, but has not published that it was part of a running cluster.
func (c *Checker) isJustRestored() bool { return c.HasData && c.LogReaches().Term == 1 }

// settleRestore stops a member that was just restored if its lineage is wrong, and then returns true. outrun says
// whether a peer had reported a longer log of this member before the survey began.
func (c *Checker) settleRestore(s joining.Survey, outrun bool) bool {
	var change func(*lineage.Record)
	reason := "the same snapshot was restored before, and this member belongs to the later restore"
	switch {
	case !c.isJustRestored():
		return false
	case s.Later != 0:
		change = func(r *lineage.Record) { r.Next = s.Later }
	case outrun && s.HasRun:
		change = func(r *lineage.Record) { r.Next = lineage.Again(c.Lineage()) }
	case outrun: // that peer has no lineage, so nothing would keep the two clusters apart
		c.Fail(errOutrun)
		return true
	case s.Awaited:
		reason = "this restored member starts for the first time, and its cluster has run without it"
		c.Notes.Leave(boot.Note{Reason: reason, Automatic: true})
		change = func(r *lineage.Record) { r.Lineage = c.Self.ClusterID }
	default:
		return false
	}
	c.startAgainWith(change, reason)
	return true
}

// The first entries of a founder have the same indexes and terms as those that a restore stands for. So if one member
// was not restored, and starts empty with the same flags, raft takes its log for a match, and sends it no data.

// CheckFounder stops a member that has founded a log of its own beside a restored cluster, and then returns false. Call
// it after a quorum has answered, and before the member serves clients.
func (c *Checker) CheckFounder(ctx context.Context) bool {
	if c.Lineage() != 0 || !c.HasFoundingEntries {
		return true
	}
	return !c.refetchFor(c.askLineage(ctx))
}

// refetchFor stops this member, and returns true, if its log cannot lead to the data of a cluster with the given
// lineage. The next start fetches the database of another member.
func (c *Checker) refetchFor(learned uint64) bool {
	if !c.HasFoundingEntries || learned == 0 || learned == c.Self.ClusterID {
		return false
	}
	const reason = "this member has started empty, but the other members were restored"
	c.Notes.Leave(boot.Note{Reason: reason, Automatic: true})
	c.startAgainWith(func(r *lineage.Record) { r.Lineage = learned }, reason)
	return true
}

// startAgainWith changes the record, and stops the member.
func (c *Checker) startAgainWith(change func(*lineage.Record), reason string) {
	if err := c.RecordFile.Change(change); err != nil {
		c.Fail(fmt.Errorf("%s, but this cannot be stored: %w", reason, err))
	} else {
		c.Fail(startAgainError(reason))
	}
}

// startAgainError is ErrStartAgain with another text.
type startAgainError string

func (e startAgainError) Error() string { return string(e) + ", so it must start again" }
func (startAgainError) Unwrap() error   { return ErrStartAgain }
