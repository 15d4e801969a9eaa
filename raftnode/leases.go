package raftnode

import (
	"context"
	"errors"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A command names a lease only by its ID, and a client may grant this ID again as soon as the lease has ended. The
// leader decides on revocations and checkpoints by its applied state, which can be far behind its log:
//
//	index 10  revoke 7  applied by the followers, but not by the leader
//	index 11  grant 7   the same
//	index 12  revoke 7  the leader has found the first lease expired, and would revoke the second one
//
// Apply cannot tell the two leases apart. So the loop, which alone knows the end of the log, refuses the last command.

// ErrLeaseEnding means that a lease has ended, or that a command that is not applied yet may end it. The proposal was
// not applied and never will be.
var ErrLeaseEnding = errors.New("raftnode: the lease may end before the command is applied")

// ProposeForLeases is like ProposeAsLeader, for a revocation or for checkpoints that the leader has decided on. The
// command reaches the leases that were meant, and never a later one with the same ID. Otherwise the error is
// ErrLeaseEnding.
//
// The caller must have applied all entries of earlier terms before its decision. The function ended reports whether
// this member has applied the end of one of the leases since then. It must not block.
func (n *Node) ProposeForLeases(
	ctx context.Context, term uint64, req *pb.InternalRaftRequest, ended func() bool,
) (Result, error) {
	meant := &meantLeases{ended: ended}
	if req.LeaseRevoke != nil {
		meant.ids = append(meant.ids, req.LeaseRevoke.ID)
	}
	for _, c := range req.LeaseCheckpoint.GetCheckpoints() {
		meant.ids = append(meant.ids, c.ID)
	}
	return n.propose(ctx, term, req, meant)
}

// meantLeases are the leases that a proposal of ProposeForLeases refers to.
type meantLeases struct {
	ids   []int64
	ended func() bool
}

// Field numbers of the commands in InternalRaftRequest that end leases.
const (
	revokeField  = 9
	restoreField = 20003
)

// everyLease stands for all leases, which an online restore replaces. No lease has this ID.
const everyLease = 0

// leaseEnds records the commands in the leader's log that may end a lease, until they are applied. It is a part of the
// loop.
type leaseEnds struct {
	// at maps the ID of a lease to the index of its last end in placed, or to math.MaxUint64 while the ID is in noted.
	at map[int64]uint64
	// noted has the IDs that were noted since the last Ready.
	noted []int64
	// placed has the ends that are in the log, in the order of the log.
	placed []leaseEnd
	last   uint64 // the last index of the log, as of the last Ready
}

// leaseEnd is a command that may end a lease, at the index or before it.
type leaseEnd struct {
	id    int64
	index uint64
}

// refuseEnding answers a proposal with ErrLeaseEnding if one of its leases may end first, and reports whether it did
// so. Otherwise, it notes the command as the next one in the log.
func (q *proposalQueue) refuseEnding(p *proposal) bool {
	if p.clients || q.raft.role != raft.StateLeader {
		return false
	}
	if meant := p.leases; meant != nil {
		// An end is forgotten only after it was applied, so one of the two checks notices it.
		pending := func(id int64) bool { return q.ends.at[id] > q.raft.applied }
		if pending(everyLease) || slices.ContainsFunc(meant.ids, pending) || meant.ended() {
			q.waiters.fail(p, ErrLeaseEnding)
			return true
		}
	}
	q.ends.note(p.data)
	return false
}

// noteForwarded notes the commands that another member has forwarded to this leader.
func (e *leaseEnds) noteForwarded(ents []*raftpb.Entry) {
	for _, ent := range ents {
		if ent.GetType() == raftpb.EntryNormal {
			e.note(ent.GetData())
		}
	}
}

// note notes an encoded command, or a batch of them, that is about to be added to the log.
func (e *leaseEnds) note(data []byte) {
	switch commandOf(data) {
	case firstOwnField:
		for len(data) > 0 {
			number, kind, n := protowire.ConsumeField(data)
			if n < 0 {
				return
			}
			if number == firstOwnField && kind == protowire.BytesType {
				command, _ := protowire.ConsumeBytes(data[protowire.SizeTag(number):])
				e.note(command)
			}
			data = data[n:]
		}
	case restoreField:
		e.add(everyLease)
	case revokeField:
		commands, _ := decodeCommands(data, nil) // a command that cannot be decoded ends no lease
		for _, c := range commands {
			if id := c.LeaseRevoke.GetID(); id != everyLease {
				e.add(id)
			}
		}
	}
}

func (e *leaseEnds) add(id int64) {
	if e.at == nil {
		e.at = make(map[int64]uint64)
	}
	e.at[id], e.noted = math.MaxUint64, append(e.noted, id)
}

// noteReady is called with the entries of each Ready, which contain the noted commands unless raft has dropped them.
// It also forgets the ends that are applied.
func (e *leaseEnds) noteReady(r *raftState, ents []*raftpb.Entry) {
	if r.role != raft.StateLeader {
		*e = leaseEnds{}
		return
	}
	if len(ents) > 0 {
		e.last = ents[len(ents)-1].GetIndex()
	}
	for _, id := range e.noted {
		e.at[id], e.placed = e.last, append(e.placed, leaseEnd{id, e.last})
	}
	e.noted = e.noted[:0]
	for ; len(e.placed) > 0 && e.placed[0].index <= r.applied; e.placed = e.placed[1:] {
		if end := e.placed[0]; e.at[end.id] == end.index {
			delete(e.at, end.id)
		}
	}
}
