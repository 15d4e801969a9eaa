package raftnode

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// install is a received database file that is to replace the state.
type install struct {
	file string
	done chan error // capacity 1
}

// offer passes a received snapshot to raft. Raft adopts the configuration of a snapshot as soon as it accepts it, but
// says so only in its next Ready. So offer handles that Ready before the applier can ask for another switch.
func (l *loop) offer(m *raftpb.Message, in *install) {
	l.raft.adopt(m)
	l.cfg.report(Event{Kind: Received, Message: m})
	l.raft.step(m)
	l.offered = in
	if l.raft.raw.HasReady() {
		l.handleReady(l.raft.raw.Ready())
	}
	if l.offered != nil {
		l.offered = nil
		in.done <- ErrSnapshotIgnored
	}
}

// InstallSnapshot implements Handler.
func (n *Node) InstallSnapshot(m *raftpb.Message, file string) error {
	if m.GetType() != raftpb.MsgSnap || raft.IsEmptySnap(m.GetSnapshot()) {
		return fmt.Errorf("raftnode: received a snapshot with a message of type %v", m.GetType())
	}
	if m.GetTo() != n.cfg.ID {
		return fmt.Errorf("raftnode: received a snapshot for member %x, but this is member %x", m.GetTo(), n.cfg.ID)
	}
	in := &install{file: file, done: make(chan error, 1)}
	n.awaitLeader()
	if err := n.loop.call(func(l *loop) { l.offer(m, in) }); err != nil {
		return err
	}
	select {
	case err := <-in.done:
		return err
	case <-n.life.done:
		select {
		case err := <-in.done:
			return err
		default:
			return n.life.stopped()
		}
	}
}

// awaitLeader returns when a leader is known, the node stops, or five election timeouts have passed.
func (n *Node) awaitLeader() {
	timeout := time.NewTimer(5 * n.cfg.electionTimeout())
	defer timeout.Stop()
	for {
		changed := n.LeaderChanged()
		if n.Lead() != raft.None {
			return
		}
		select {
		case <-changed:
		case <-timeout.C:
			return
		case <-n.life.stopping:
			return
		}
	}
}

// stateSender sends the state to members that need it instead of log entries. Any goroutine may use it.
type stateSender struct {
	cfg     *Config
	senders *senders
	loop    *loopQueues
}

// send pins the state and passes it to the transport, on a separate goroutine. m is the message with which raft requests the transfer. The
// member receives a new message with the metadata of the pinned state, which may be newer than the state that raft has requested.
func (s *stateSender) send(m *raftpb.Message) {
	to := m.GetTo()
	s.senders.Go(func() {
		snap, err := s.cfg.StateMachine.Snapshot(s.senders.ctx)
		if err != nil {
			s.cfg.Logger.Warn("cannot take a snapshot for a member that lags", zap.Uint64("to", to), zap.Error(err))
			s.loop.reportSnapshot(to, false)
			return
		}
		s.cfg.report(Event{Kind: Sending, Index: snap.Index, Message: m})
		s.cfg.Transport.SendSnapshot(&raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), To: new(to), From: new(m.GetFrom()), Term: new(m.GetTerm()),
			Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
				Index: new(snap.Index), Term: new(snap.Term), ConfState: snap.ConfState,
			}},
		}, snap)
	})
}
