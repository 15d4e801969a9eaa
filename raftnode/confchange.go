package raftnode

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// ErrJointConsensus means that an entry changes the configuration by joint consensus. Neither etcd nor this program can
// write or apply such an entry.
var ErrJointConsensus = errors.New("it changes several members at once, by joint consensus, which no version of etcd does")

// ChangesMembership reports whether an entry is a membership change, in either of raft's two formats.
func ChangesMembership(e *raftpb.Entry) bool {
	return e.GetType() == raftpb.EntryConfChange || e.GetType() == raftpb.EntryConfChangeV2
}

func hasConfChange(m *raftpb.Message) bool { return slices.ContainsFunc(m.Entries, ChangesMembership) }

// DecodeConfChange decodes an entry that changes the membership. Entries in raft's second format can contain several changes. An entry with
// a single change that takes effect immediately is converted to the first format. For all other entries in the second format,
// DecodeConfChange returns ErrJointConsensus.
func DecodeConfChange(e *raftpb.Entry) (*raftpb.ConfChange, error) {
	if e.GetType() == raftpb.EntryConfChange {
		cc := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			return nil, fmt.Errorf("cannot decode its membership change: %w", err)
		}
		return cc, nil
	}
	v2 := &raftpb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), v2); err != nil {
		return nil, fmt.Errorf("cannot decode its membership change: %w", err)
	}
	if len(v2.Changes) != 1 || v2.GetTransition() != raftpb.ConfChangeTransitionAuto {
		return nil, ErrJointConsensus
	}
	one := v2.Changes[0]
	return &raftpb.ConfChange{Type: one.GetType().Enum(), NodeId: new(one.GetNodeId()), Context: v2.GetContext()}, nil
}

// configurations are configurations of the cluster with the indexes at which they took effect, oldest first.
//
// Invariant: there is at least one. The last one is in force. The first one was in force at the index of the newest snapshot record, even
// if this record is still being written. Until the first record after Start is begun, the first one is the configuration at Start.
type configurations []confAt

type confAt struct {
	index uint64
	conf  *raftpb.ConfState
}

func (c configurations) inForce() *raftpb.ConfState { return c[len(c)-1].conf }

// since returns the configurations that were in force at index or later.
func (c configurations) since(index uint64) configurations {
	at := 0
	for at+1 < len(c) && c[at+1].index <= index {
		at++
	}
	return c[at:]
}

// switchConfiguration executes the accepted change at index.
//
// Raft may have accepted a later snapshot while the change waited for the applier. The configuration of that snapshot
// already includes this change, and possibly later ones, which raft would undo if it executed the change again.
func (r *raftState) switchConfiguration(index uint64, cc *raftpb.ConfChange) {
	if index <= r.restored {
		r.conf = append(r.conf, confAt{index, changed(r.conf.inForce(), cc)})
		return
	}
	r.conf = append(r.conf, confAt{index, raftpb.EnsureConfState(r.raw.ApplyConfChange(cc))})
}

// lastButOneChange returns the index of the last but one membership change in ents, or 0. That change is committed,
// because a leader appends a change only after it has applied the previous one.
func lastButOneChange(ents []*raftpb.Entry) uint64 {
	var before, last uint64
	for _, e := range ents {
		if ChangesMembership(e) {
			before, last = last, e.GetIndex()
		}
	}
	return before
}

// confChanges contains the configuration changes that are still to be proposed. They are proposed one at a time, because the leader's raft
// drops a change if the previous one is not applied yet. confChanges is a part of the loop.
type confChanges struct {
	raft *raftState

	// waiting are the changes of this member, the next one first.
	waiting []*proposal
	// held are changes that other members forwarded to this member as leader, while another change was pending.
	held []*raftpb.Message
	// pendingIndex is the index of the newest entry that raft may consider a pending change. While raft.applied < pendingIndex, a leader's
	// raft drops further changes without an error. When a member becomes leader, or raft accepts a forwarded change, pendingIndex is
	// math.MaxUint64 until the next Ready contains the new entries.
	pendingIndex uint64
}

func (c *confChanges) pending() bool { return c.raft.applied < c.pendingIndex }

// roleChanged initializes pendingIndex for the new role of this member.
func (c *confChanges) roleChanged() {
	c.pendingIndex = 0
	if c.raft.role == raft.StateLeader {
		c.pendingIndex = math.MaxUint64
	}
}

// passed notes that raft has accepted a forwarded change, whose index is known only at the next Ready.
func (c *confChanges) passed() { c.pendingIndex = math.MaxUint64 }

// noteEntries raises pendingIndex if the new entries contain changes.
func (c *confChanges) noteEntries(ents []*raftpb.Entry) {
	if len(ents) == 0 {
		return
	}
	if c.pendingIndex == math.MaxUint64 {
		// If this member has just become the leader, its raft does not search the log for a pending change. Instead, it drops new changes
		// until it has applied every entry that is in the log now.
		c.pendingIndex = ents[len(ents)-1].GetIndex()
	}
	for _, e := range ents {
		if ChangesMembership(e) {
			c.pendingIndex = max(c.pendingIndex, e.GetIndex())
		}
	}
}

// next returns the first waiting change as a log entry, or nil if it cannot be passed to a leader now.
func (c *confChanges) next() *raftpb.Entry {
	for len(c.waiting) > 0 && c.waiting[0].gone.Load() {
		c.waiting = c.waiting[1:]
	}
	if len(c.waiting) == 0 || c.raft.lead == raft.None || !c.raft.isCurrent() {
		return nil
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: c.waiting[0].data}
}

// propose passes the first waiting change, which next has returned, to the leader.
func (c *confChanges) propose(change *raftpb.Entry) {
	if _, err := c.raft.ship([]*raftpb.Entry{change}, c.waiting[:1]); err == nil {
		c.waiting = c.waiting[1:]
	}
}

// check returns an error if a leader must not append the entries, because raft or the members could not apply one of them. It is called when
// no other change is pending, so the configuration in force is the one to which the change would be applied.
func (c *confChanges) check(ents []*raftpb.Entry) error {
	for _, e := range ents {
		if !ChangesMembership(e) {
			continue
		}
		if cc, err := DecodeConfChange(e); err != nil {
			return err
		} else if leavesNoVoter(c.raft.conf.inForce(), cc) {
			return ErrLastVoter
		}
	}
	return nil
}

// acceptConfChanges passes at most one configuration change to raft. On a leader, it first waits until the previous change is applied,
// because raft would drop a second one.
func (l *loop) acceptConfChanges() {
	c := l.changes
	for _, p := range c.waiting {
		l.proposals.refuseOutdated(p)
	}
	if l.raft.role == raft.StateLeader && c.pending() {
		return
	}
	if len(c.held) > 0 && l.raft.raw.BasicStatus().Lead == raft.None {
		return // those of members of etcd are passed on to the next leader
	}
	if len(c.held) > 0 {
		m := c.held[0]
		c.held = c.held[1:]
		l.stepForwarded(m)
		return
	}
	change := c.next()
	if change == nil {
		return
	}
	ents := []*raftpb.Entry{change}
	if l.raft.role == raft.StateLeader {
		if err := c.check(ents); err != nil {
			l.proposals.waiters.fail(c.waiting[0], err)
			return
		}
	}
	if now := time.Now(); !l.successor.takesOverFirst(ents, now) && !l.successor.learnsFirst(ents, now) {
		c.propose(change)
	}
}

const (
	// removalTicks is the number of ticks for which a member runs after its removal, so that its last messages and responses arrive.
	removalTicks = 2
	// lateTicks replaces removalTicks for a member that has not applied all committed entries yet. One of them may be its removal.
	lateTicks = 100
)

// Removed tells the node that other members have removed this one from the cluster. They may have closed their connections before this member
// could apply its removal. Like after an applied removal, the node stops with ErrRemoved, shortly after all waiting proposals have returned
// this error.
func (n *Node) Removed() {
	n.loop.calls.put(func(l *loop) {
		if l.removedTicks == 0 {
			l.proposals.waiters.failAll(ErrRemoved)
			l.removedTicks = removalTicks
			if l.raft.applied < l.indexes.committed.Load() {
				l.removedTicks = lateTicks // until the removal is applied
			}
		}
	})
}
