package raftnode

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// backlog limits the commands that were shipped to the leader and are not applied yet. The limit is called the window. It follows the rate
// at which this member applies entries, so that a command spends about windowTime in the log of a slow leader. All other commands wait on
// the member that received them, where a call that times out can remove its command from the queue.
//
// A leader has one window for the commands of its own clients, and another of the same size for forwarded commands. Neither kind can use up
// the window of the other, so both get an equal share of a slow log.
type backlog struct {
	// window is approximately the number of bytes that were applied in the last windowTime.
	//
	// Invariant: minWindow <= window <= maxWindow
	window   int
	applied  int       // bytes that were applied since window was last adapted
	measured time.Time // when window was last adapted

	closed      bool // no window is open until the WAL has room; see loop.holdsWrites
	closedTicks int  // the number of ticks since a window was last open
	// mostOnDisk limits the window on a nearly full disk; see trimmer.mostInFlight.
	mostOnDisk int

	// bytes is the size of the entries that this member has appended as leader and not applied yet. It is 0 when a member becomes leader.
	bytes int
	// own is like bytes, but it counts only this member's own commands, and not the forwarded ones.
	own     int
	appends []ownAppend // the appends that contain this member's own commands, oldest first
	// proposed is the size of this member's own commands that are in raft's log, but have not been passed to the appender yet.
	proposed int
}

// ownAppend is an append that contains commands of this member.
type ownAppend struct {
	last  uint64 // index of its last entry
	bytes int
}

func bytesOf(ents []*raftpb.Entry) (bytes int) {
	for _, e := range ents {
		bytes += int(entrySize(e))
	}
	return bytes
}

// noteAppend counts entries that this member appends as leader, and reports whether they contain its own commands.
func (b *backlog) noteAppend(ents []*raftpb.Entry) (own bool) {
	b.bytes += bytesOf(ents)
	if b.proposed == 0 {
		return false
	}
	b.appends = append(b.appends, ownAppend{ents[len(ents)-1].GetIndex(), b.proposed})
	b.own += b.proposed
	b.proposed = 0
	return true
}

func (b *backlog) noteApplied(ents []*raftpb.Entry) {
	bytes, last := bytesOf(ents), ents[len(ents)-1].GetIndex()
	b.applied += bytes
	b.bytes = max(0, b.bytes-bytes)
	for len(b.appends) > 0 && b.appends[0].last <= last {
		b.own -= b.appends[0].bytes
		b.appends = b.appends[1:]
	}
}

// roleChanged resets the counters of a leader.
func (b *backlog) roleChanged() { b.bytes, b.own, b.appends, b.proposed = 0, 0, nil, 0 }

func (b *backlog) setClosed(closed bool) {
	if b.closed = closed; !closed {
		b.closedTicks = 0
	}
}

// size returns the size of each window.
func (b *backlog) size() int { return min(b.window, b.mostOnDisk) }

// takesForwarded reports whether a leader has room for forwarded commands.
func (b *backlog) takesForwarded() bool { return !b.closed && b.bytes-b.own < b.size() }

// tick adapts the window to the rate since the last measurement. A low rate may be just a short pause, so the window shrinks
// by at most half at a time.
func (b *backlog) tick(now time.Time) {
	if b.closed {
		b.closedTicks++
	}
	if now.Sub(b.measured) < windowTime {
		return
	}
	b.window = min(max(b.applied, b.window/2, minWindow), maxWindow)
	b.applied, b.measured = 0, now
}
