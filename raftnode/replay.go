package raftnode

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Replay applies committed entries to the state machine without a node, for offline tools. conf is the configuration before the first
// entry. Replay returns the configuration after the last one.
func Replay(machine StateMachine, conf *raftpb.ConfState, entries []*raftpb.Entry) (*raftpb.ConfState, error) {
	a := &applier{machine: machine}
	for _, e := range entries {
		switch e.GetType() {
		case raftpb.EntryNormal:
			if _, _, err := a.apply(e); err != nil {
				return nil, err
			}
		case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
			cc, err := DecodeConfChange(e)
			if err != nil {
				return nil, fmt.Errorf("raftnode: entry %d: %w", e.GetIndex(), err)
			}
			machine.ApplyConfChange(e.GetIndex(), e.GetTerm(), cc, func(accept bool) *raftpb.ConfState {
				if accept {
					conf = changed(conf, cc)
				}
				return conf
			})
		default:
			return nil, fmt.Errorf("raftnode: entry %d has unknown type %v", e.GetIndex(), e.GetType())
		}
	}
	return conf, nil
}

// leavesNoVoter reports whether a change removes the last voter. Raft panics when it applies such a change, so leaders do not append it to
// the log, and state machines refuse it.
func leavesNoVoter(conf *raftpb.ConfState, cc *raftpb.ConfChange) bool {
	return len(conf.GetVoters()) > 0 && len(changed(conf, cc).GetVoters()) == 0
}

// changed returns the configuration after an accepted change of one member.
func changed(conf *raftpb.ConfState, cc *raftpb.ConfChange) *raftpb.ConfState {
	id, next := cc.GetNodeId(), &raftpb.ConfState{AutoLeave: new(false)}
	isID := func(other uint64) bool { return other == id }
	next.Voters = slices.DeleteFunc(slices.Clone(conf.GetVoters()), isID)
	next.Learners = slices.DeleteFunc(slices.Clone(conf.GetLearners()), isID)
	switch cc.GetType() {
	case raftpb.ConfChangeAddNode:
		next.Voters = append(next.Voters, id)
	case raftpb.ConfChangeAddLearnerNode:
		next.Learners = append(next.Learners, id)
	case raftpb.ConfChangeUpdateNode:
		return conf
	}
	slices.Sort(next.Voters)
	slices.Sort(next.Learners)
	return next
}

// Own reports whether only this program understands an entry, because it contains several commands or a command that etcd lacks.
func Own(e *raftpb.Entry) bool {
	var req pb.InternalRaftRequest
	if e.GetType() != raftpb.EntryNormal || req.UnmarshalVT(e.GetData()) != nil {
		return false
	}
	return len(req.Batch) > 0 || req.RetentionSample != nil || req.Maintenance != nil || req.OnlineRestore != nil
}

// ForV2Store reports whether an entry is a request to the v2 store. etcd up to 3.5 also writes such entries for its own purposes. etcd 3.7.3
// panics when it reads one. etcd 3.7.5 skips those that publish a member or the cluster version, and panics at the others.
func ForV2Store(e *raftpb.Entry) bool {
	var req pb.InternalRaftRequest
	if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 || req.UnmarshalVT(e.GetData()) == nil {
		return false
	}
	_, err := parseV2(e.GetData())
	return err == nil
}
