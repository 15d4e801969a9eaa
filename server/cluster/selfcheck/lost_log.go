package selfcheck

import (
	"fmt"
	"sync"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
)

// A write is committed because a majority of the members has it in their logs. If a member has acknowledged a write and then lost it, it
// must not vote for a leader that lacks this write. An emptied directory looks like that of a new member, and an old copy like that of a
// member that was stopped earlier. So the directory does not show the loss, but the replicated state of the other members does. Let m be
// the member that may have lost its log:
//
//	publication   m itself publishes that its log reaches position p, at each start and regularly while there are writes
//	hello         every stream to m begins with the latest p that the sender has applied; when p increases, it is sent again
//	              before any other message
//	refusal       if p is after the end of the log with which m started, m rejects the stream and stops
//
// An intact directory is never rejected: when m publishes p, its log up to p is applied, and therefore durable. Later starts find a log
// that is at least as long. Positions that the running process itself has published do not count against it.
//
// If m has lost its log, it rejects every sender that has p. It does not vote for this sender, acknowledge its entries, or count its votes,
// because each of these requires a message that comes after the hello. So it does not matter which member starts first.
//
// m can detect its loss only through a sender that has applied a position after the end of m's log. A sender has no such position if
//
//   - it was down, disconnected or lagging when m published the position, and has not caught up since;
//   - m's directory is a copy that was made after the last publication. To make this unlikely, m publishes its position once a minute while
//     there are writes;
//   - it runs etcd, which sends no positions.
//
// A single sender without the position can cause a loss, if its messages reach m before those of the other members. If it becomes the
// leader with m's vote, the acknowledged writes that it lacks are lost. Also, m may have lost the record of its own vote, and vote twice in
// the same term. The term can then have two leaders. tests/models/lost_log.pml checks that nothing is lost in all other cases.

// publishedByOthers is the assumed position of a voter that has published none, because it runs etcd or an earlier version. The log of such
// a voter contains at least one entry from an elected leader. The first elected leader has term 2, because term 1 contains only the entries
// for the initial members.
//
// No position is assumed for a learner, because its log may be empty although nothing was lost: a learner publishes itself through the
// leader, and may be stopped before it receives its first state (see Recognize). So a learner that has really lost its log is not detected.
// This is safe, because learners do not vote.
var publishedByOthers = raftnode.Position{Term: 2, Index: 1}

// ownLog contains the highest position that this member's log is known to have reached. At the start, this is the end of the log. Later it
// is the position that was published last.
type ownLog struct {
	mu struct {
		sync.Mutex
		reaches raftnode.Position
	}
}

func (l *ownLog) raise(to raftnode.Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.reaches.Compare(to) < 0 {
		l.mu.reaches = to
	}
}

func (l *ownLog) reaches() raftnode.Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.reaches
}

// LogReaches returns the highest position that this member's log is known to have reached.
func (c *Checker) LogReaches() raftnode.Position { return c.log.reaches() }

// Known returns the position that a member's log has reached according to the state that this member has applied. It is zero if there is
// none.
func (c *Checker) Known(id uint64) raftnode.Position {
	m, _ := c.Self.Cluster.Member(id)
	if m.LogTerm == 0 && m.HasPublished() && !m.IsLearner {
		return publishedByOthers
	}
	return raftnode.Position{Term: m.LogTerm, Index: m.LogIndex}
}

// Recognize checks that this member's log has not become shorter. known is the position that the log has reached according to a peer. The
// peer sends it at the start of its stream, and again when it has applied a later one. If the log does not reach this position, Recognize
// stops the member and returns an error, which ends the stream.
func (c *Checker) Recognize(known raftnode.Position) error {
	reaches := c.log.reaches()
	if known.Compare(reaches) <= 0 {
		if c.isReady() { // the applied member list is current only if the member is ready
			c.moved.Do(c.adviseUpdate)
		}
		return nil
	}
	if known == publishedByOthers && c.Restarted && reaches == (raftnode.Position{}) {
		return nil // the log is empty because this member was stopped during its first state transfer
	}
	// A restore gives up that log on purpose, unless the operator has also asked for a rebuild; see restored.go.
	if c.isJustRestored() && (c.Self.Config.Joins() || !c.Self.Config.RebuildFromPeers) {
		c.outrun.Store(true)
		c.holdUntilSurvey()
		return errOutrun
	}
	return c.LoseLog(fmt.Sprintf("member %s has lost log entries that it had acknowledged: its log %s ends at index %d of term %d, but "+
		"according to the other members it had reached at least index %d of term %d. The directory was emptied, or is an old copy",
		identity.Hex(c.Self.ID), c.Notes.Dir.WAL, reaches.Index, reaches.Term, known.Index, known.Term))
}

// LoseLog stops a member whose log has lost acknowledged entries, and returns the error. With --rebuild-from-peers, the member fails
// with ErrStartAgain instead, and the next start adds it to the cluster again.
func (c *Checker) LoseLog(reason string) error {
	err := &LostLogError{Reason: reason}
	c.lost.Do(func() {
		c.Notes.Leave(boot.Note{Reason: err.Reason, Readmit: c.Self.ID, Cluster: c.Self.ClusterID})
		if c.Self.Config.RebuildFromPeers {
			c.Fail(fmt.Errorf("%s: %w", err.Reason, ErrStartAgain))
			return
		}
		c.Fail(err)
	})
	return err
}

// LostLogError is the error of a member whose log has lost acknowledged entries.
type LostLogError struct{ Reason string }

func (e *LostLogError) Error() string {
	return e.Reason + ". A member must not vote with such a log. If the right directory still exists, put it back. " +
		"Otherwise, if the others have quorum without this member, start it with --rebuild-from-peers: it " +
		"then rejoins as a new member and copies their state. " +
		"If most members stop in this way, as after copies from different times, stop all, and start only the one " +
		"with the newest log with --force-new-cluster"
}
