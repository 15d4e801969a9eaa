package raftnode

import (
	"encoding/binary"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// An answer serves the reads that had begun before its request. A write may have been acknowledged before a later read began.
func TestLateAnswer(t *testing.T) {
	earlier, later := &readRound{first: 7, done: make(chan struct{})}, &readRound{first: 9, done: make(chan struct{})}
	r := &readIndexer{
		raft: &raftState{}, applied: new(atomic.Uint64), shared: &readRounds{}, requested: []*readRound{earlier, later}, id: 9, issued: time.Now(),
	}
	for _, c := range []struct{ request, earlier, later uint64 }{{6, 0, 0}, {10, 0, 0}, {8, 108, 0}, {7, 108, 0}, {9, 108, 109}} {
		r.handleReadState(raft.ReadState{Index: 100 + c.request, RequestCtx: binary.BigEndian.AppendUint64(nil, c.request)})
		if earlier.index != c.earlier || later.index != c.later || r.issued.IsZero() != (c.later != 0) {
			t.Fatalf("after the answer to request %d, the read indexes are %d and %d; request in progress: %v", c.request, earlier.index, later.index,
				!r.issued.IsZero())
		}
	}
}

// The only voter has just been elected. Its commit index may be from before its restart, so raft must not get the request of a learner yet.
func TestEarlyRequestOfLearner(t *testing.T) {
	state := &raftState{role: raft.StateLeader, conf: configurations{{conf: &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}}}}
	r := &readIndexer{raft: state}
	early := r.isTooEarly()
	if state.termCommitted = true; !early || r.isTooEarly() {
		t.Errorf("the request is dropped before the first commit: %v, and after it: %v", early, r.isTooEarly())
	}
}
