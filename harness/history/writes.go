package history

import (
	"slices"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A write that has timed out may still be applied. To mark it, the timeline follows each write into the Raft log, by
// the ID of its command. Members that are processes do not report these IDs.

// noteProposal records that a member has proposed a command for one of its open requests.
func (t *Timeline) noteProposal(member string, command *pb.InternalRaftRequest) {
	var what string
	switch {
	case command.Put != nil:
		what = RequestText(command.Put)
	case command.DeleteRange != nil:
		what = RequestText(command.DeleteRange)
	case command.Txn != nil:
		what = RequestText(command.Txn)
	default:
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.IndexFunc(t.moments, func(m *moment) bool {
		return m.open && m.command == 0 && m.member == member && m.what == what
	})
	if at < 0 {
		return
	}
	if t.proposed == nil {
		t.proposed = map[uint64]*moment{}
	}
	m := t.moments[at]
	m.command = command.GetHeader().GetID()
	t.proposed[m.command] = m
}

// follows reports whether the timeline has a write with this ID that may still be applied.
func (t *Timeline) follows(command uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.proposed[command] != nil
}

// noteApplied records that a member has applied the command with this ID.
func (t *Timeline) noteApplied(command uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.proposed[command]; m != nil {
		m.applied = time.Now()
		delete(t.proposed, command)
	}
}
