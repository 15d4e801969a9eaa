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

// installs contains received database files by the index of their snapshot. A file stays there until raft has accepted or ignored the
// message that came with it. installs is a part of the loop, and empty at the end of each turn.
type installs map[uint64]*install

// take removes and returns the file for a snapshot that raft has accepted, or nil if there is none.
func (s installs) take(index uint64) *install {
	in := s[index]
	delete(s, index)
	return in
}

// refuse makes the calls of InstallSnapshot return ErrSnapshotIgnored if raft did not accept their snapshots.
func (s installs) refuse() {
	for index, in := range s {
		in.done <- ErrSnapshotIgnored
		delete(s, index)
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
	err := n.loop.call(func(l *loop) {
		l.raft.adopt(m)
		index := m.GetSnapshot().GetMetadata().GetIndex()
		if _, busy := l.installs[index]; busy {
			in.done <- ErrSnapshotIgnored
			return
		}
		l.installs[index] = in
		n.cfg.report(Event{Kind: Received, Message: m})
		l.raft.step(m)
	})
	if err != nil {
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
