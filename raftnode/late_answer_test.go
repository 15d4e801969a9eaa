package raftnode

import (
	"encoding/binary"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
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
