package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A rebuild replaces the damaged state of a member, whose log is intact, with the state of another member. The member does not leave the
// cluster, and raft is not involved: its log, term, vote and commit index stay the same.
//
// When the rebuild begins, the member has applied the log up to index a. From then on, it keeps all entries after a. It then receives an
// image, which contains the effects of the log up to a later index i. When the member puts the image in place, it has already applied
// further entries, up to index b. It applies the entries between i and b again, this time to the correct state:
//
//	hold            image                applied = b
//	  │ a             │ i                    │
//	──┴───────────────┴──────────────────────┴────►  log
//	  nothing after a          these entries are
//	  is dropped               applied again
//
// The log after a is kept, in memory and on disk, until the rebuild ends. So if the member crashes after the image is in place, it can
// replay the log from i.

var (
	// ErrLogTrimmed means that the log grew too large to be kept until the end of the rebuild.
	ErrLogTrimmed = errors.New("raftnode: too much was written while the image was on its way, and the log could not be kept for it; try again")
	// ErrImageMismatch means that the image is not a state of this cluster.
	ErrImageMismatch = errors.New("raftnode: the received image does not fit this member's log")
)

// hold keeps the log for a rebuild.
type hold struct {
	index uint64 // entries after it are not dropped
	lost  bool   // the log exceeded holdBytes and is no longer kept
	// inUse means that the applier has begun to replace the state. The hold can then no longer be lost, because a start
	// would need the log.
	inUse bool
}

// HoldLog keeps all log entries after the applied index until release is called. It returns the applied index. Only one hold can exist at a
// time.
func (n *Node) HoldLog() (applied uint64, release func(), err error) {
	h := &hold{}
	busy := false
	err = n.loop.call(func(l *loop) {
		if busy = l.trimmer.hold != nil; !busy {
			h.index = n.indexes.applied.Load()
			l.trimmer.hold = h
			l.cfg.report(Event{Kind: Held, Index: h.index})
		}
	})
	switch {
	case err != nil:
		return 0, nil, err
	case busy:
		return 0, nil, errors.New("raftnode: a rebuild is already running")
	}
	return h.index, func() {
		n.loop.calls.put(func(l *loop) {
			l.trimmer.hold = nil
			l.cfg.report(Event{Kind: Held})
		})
	}, nil
}

// rebuildJob is an image that is to replace the state.
type rebuildJob struct {
	file        string
	index, term uint64
	confState   *raftpb.ConfState
	// taken is set once: by the applier when it begins the rebuild, or by Rebuild if its context ends before that.
	taken atomic.Bool
	done  chan error // capacity 1
}

// Rebuild replaces the state with a database file from another member, which contains the effects of the log up to index. It waits until
// this member has applied the log up to index, replaces the state, and applies later entries again. The caller must have called HoldLog
// before the file was created. Rebuild moves the file into place. If the error is a FatalError, the node stops. After any other error, the
// state is unchanged.
func (n *Node) Rebuild(ctx context.Context, file string, index, term uint64, confState *raftpb.ConfState) error {
	job := &rebuildJob{file: file, index: index, term: term, confState: confState, done: make(chan error, 1)}
	n.applies.put(applyJob{rebuild: job})
	select {
	case err := <-job.done:
		return err
	case <-ctx.Done():
		if job.taken.CompareAndSwap(false, true) {
			return context.Cause(ctx)
		}
	case <-n.life.apply.done:
	}
	select {
	case err := <-job.done:
		return err
	case <-n.life.apply.done:
		select {
		case err := <-job.done:
			return err
		default:
			return n.life.stopped()
		}
	}
}

// rebuildIfDue begins the waiting rebuild if this member has applied the log up to the index of the image.
func (a *applier) rebuildIfDue() error {
	job := a.rebuilding
	if job == nil || a.indexes.applied.Load() < job.index {
		return nil
	}
	a.rebuilding = nil
	if !job.taken.CompareAndSwap(false, true) {
		return nil
	}
	err := a.rebuild(job)
	job.done <- err
	if fatal := new(FatalError); errors.As(err, &fatal) {
		return fatal
	}
	return nil
}

func (a *applier) rebuild(job *rebuildJob) error {
	var confs configurations
	var entries []*raftpb.Entry // those that were applied after the index of the image
	kept := false
	if err := a.loop.call(func(l *loop) {
		h := l.trimmer.hold
		if h == nil || h.lost || h.index > job.index || l.trimmer.barrier > job.index {
			return
		}
		var err error
		entries, err = a.store.Entries(job.index+1, a.indexes.applied.Load()+1, math.MaxUint64)
		kept = err == nil // otherwise, a state transfer has replaced the log
		h.inUse, confs = kept, slices.Clone(l.raft.conf)
	}); err != nil {
		return err
	}
	if !kept {
		return ErrLogTrimmed
	}
	if term, err := a.store.Term(job.index); err != nil || term != job.term {
		return fmt.Errorf("%w: the entry at index %d has term %d in the image, but term %d in the log", ErrImageMismatch, job.index, job.term, term)
	}
	if conf := confs.since(job.index)[0].conf; !sameMembers(job.confState, conf) {
		return fmt.Errorf("%w: the members at index %d are %v in the image, but %v on this member; remove this member from the cluster, move its "+
			"data directory away and add it again", ErrImageMismatch, job.index, job.confState, conf)
	}
	return a.machine.Rebuild(job.file, job.index, func() error {
		a.cfg.report(Event{Kind: Rebuilt, Index: job.index})
		return a.reapply(entries, confs)
	})
}

func sameMembers(a, b *raftpb.ConfState) bool {
	equal := func(x, y []uint64) bool {
		return slices.Equal(slices.Sorted(slices.Values(x)), slices.Sorted(slices.Values(y)))
	}
	return equal(a.GetVoters(), b.GetVoters()) && equal(a.GetLearners(), b.GetLearners())
}

// reapply applies entries a second time, because they were first applied to the damaged state. It neither answers calls
// nor switches raft's configuration, because that was done the first time.
func (a *applier) reapply(entries []*raftpb.Entry, confs configurations) error {
	for _, e := range entries {
		if err := a.reapplyEntry(e, confs); err != nil {
			return err
		}
		a.cfg.report(Event{Kind: Reapplied, Index: e.GetIndex()})
	}
	return nil
}

func (a *applier) reapplyEntry(e *raftpb.Entry, confs configurations) error {
	if e.GetType() == raftpb.EntryNormal {
		commands, _, err := a.apply(e)
		clear(commands) // the buffer would keep the entry in memory
		return err
	}
	cc, err := DecodeConfChange(e)
	if err != nil {
		return fmt.Errorf("raftnode: entry %d: %w", e.GetIndex(), err)
	}
	at := slices.IndexFunc(confs, func(c confAt) bool { return c.index == e.GetIndex() })
	contradicts := false
	a.machine.ApplyConfChange(e.GetIndex(), e.GetTerm(), cc, func(accept bool) *raftpb.ConfState {
		contradicts = accept != (at >= 0)
		return proto.Clone(confs.since(e.GetIndex())[0].conf).(*raftpb.ConfState)
	})
	if contradicts {
		return fmt.Errorf("%w: the membership change at index %d was decided differently by the damaged state; remove this "+
			"member from the cluster, move its data directory away and add it again", ErrImageMismatch, e.GetIndex())
	}
	return nil
}
