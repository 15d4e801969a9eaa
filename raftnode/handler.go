package raftnode

import (
	"context"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/shape"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

var _ Handler = (*Node)(nil)

// Step implements Handler.
func (n *Node) Step(ctx context.Context, m *raftpb.Message) error {
	switch {
	case raft.IsLocalMsg(m.GetType()) || raft.IsLocalMsgTarget(m.GetFrom()):
		return fmt.Errorf("raftnode: member %x sent a local message of type %v", m.GetFrom(), m.GetType())
	case m.GetType() == raftpb.MsgSnap:
		return fmt.Errorf("raftnode: member %x sent a snapshot without its file", m.GetFrom())
	case m.GetTo() != n.cfg.ID:
		return fmt.Errorf("raftnode: received a message for member %x, but this is member %x", m.GetTo(), n.cfg.ID)
	case m.GetType() == raftpb.MsgProp:
		if err := checkDepth(m.Entries); err != nil {
			return fmt.Errorf("raftnode: member %x sent an invalid proposal: %w", m.GetFrom(), err)
		}
	}
	return n.loop.deliver(ctx, m)
}

// checkDepth returns an error if a proposed command is nested so deeply that decoding it could exhaust the stack. The check belongs here,
// because every member must apply an entry once it is in the log. The number of operations is left to the member that has received the
// request, whose limit may be higher than that of this member.
func checkDepth(proposed []*raftpb.Entry) error {
	limits := shape.Limits{Depth: shape.MaxDepth, Elements: math.MaxInt}
	for _, e := range proposed {
		if e.GetType() != raftpb.EntryNormal {
			continue
		}
		if err := limits.Check(e.GetData(), (*pb.InternalRaftRequest)(nil)); err != nil {
			return err
		}
	}
	return nil
}

// ReportUnreachable implements Handler.
func (n *Node) ReportUnreachable(id uint64) {
	n.loop.calls.put(func(l *loop) {
		l.raft.raw.ReportUnreachable(id)
		if id == l.raft.lead {
			// The lost messages may include commands that were shipped to the leader.
			l.proposals.forgetShipments()
		}
		if f := l.feeds.to[id]; f != nil {
			f.cancel(errFeedLost)
		}
	})
}

// ReportReachable tells the node that a connection to a member was opened. A leader sends a heartbeat to this member now, and not at its next
// tick. The answer makes raft send the missing entries.
func (n *Node) ReportReachable(id uint64) {
	n.loop.calls.put(func(l *loop) {
		status := l.raft.raw.Status()
		if progress, isMember := status.Progress[id]; isMember && l.raft.isCurrent() { // only a leader has Progress
			l.cfg.Transport.Send([]*raftpb.Message{{
				Type: raftpb.MsgHeartbeat.Enum(), From: new(l.cfg.ID), To: new(id), Term: new(l.raft.term), Index: new(l.trimmer.needed),
				Commit: new(min(progress.Match, status.GetCommit())), // as in raft's heartbeats; it shows a member that it has lost entries
			}})
		}
	})
}

// ReportSnapshot implements Handler.
func (n *Node) ReportSnapshot(id uint64, ok bool) { n.loop.reportSnapshot(id, ok) }
