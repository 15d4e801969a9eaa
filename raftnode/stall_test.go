package raftnode

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The tests in this file let one stage of a member fall behind the others. See "The stages" in the package comment.

func shortLog(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 20, 10 }

func (m *member) mustHaveVoters(want ...uint64) {
	m.c.t.Helper()
	if got := m.node.Status().ConfState.GetVoters(); !slices.Equal(got, want) {
		m.c.t.Errorf("raft on member %d has the voters %v, want %v", m.id, got, want)
	}
}

// A follower has stored the addition of two learners, but not applied it. It misses their promotion, and is sent the
// state. Its applier then continues with the additions.
func TestQueuedChangesDoNotUndoSnapshot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, shortLog)
		slow, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		resume := slow.sm.setHold()
		lead.mustPut("b")
		for _, id := range []uint64{4, 5} {
			c.add(id, nil)
			lead.mustChange(change(raftpb.ConfChangeAddLearnerNode, id, "{}"))
			c.start(id)
		}
		time.Sleep(time.Second)
		c.isolate(slow.id)
		lead.mustChange(change(raftpb.ConfChangeAddNode, 4, "{}"))
		lead.mustChange(change(raftpb.ConfChangeAddNode, 5, "{}"))
		keys := c.writeSegments(4)
		c.setDrop(nil)
		time.Sleep(3 * time.Second)
		slow.mustHaveVoters(1, 2, 3, 4, 5)
		resume()
		c.converge(keys...)
		slow.mustHaveVoters(1, 2, 3, 4, 5)
	})
}

// hangingLog stops the appender of one member after its next sync.
type hangingLog struct {
	of     atomic.Uint64
	resume chan struct{}
}

func (h *hangingLog) configure(cfg *Config) {
	cfg.Observer.Event = func(e Event) {
		if e.Kind == Synced && e.Node == h.of.Load() {
			<-h.resume
		}
	}
}

// If the others could elect a member whose vote is not durable, it could win the same term again after a crash.
func TestCandidateWaitsForItsOwnVote(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		log := &hangingLog{resume: make(chan struct{})}
		c := newCluster(t, 3, log.configure)
		hung, old := c.follower(), c.leader()
		old.mustPut("a")
		c.converge("a")
		log.of.Store(hung.id)
		old.mustPut("b")
		time.Sleep(time.Second)
		term, asked := old.node.Term(), c.count(raftpb.MsgVote)
		c.must(hung.node.Step(t.Context(), &raftpb.Message{
			Type: raftpb.MsgTimeoutNow.Enum(), From: new(old.id), To: new(hung.id), Term: new(term),
		}))
		time.Sleep(time.Minute)
		if st := hung.node.Status(); st.State != "StateCandidate" || st.Term != term+1 {
			t.Errorf("the member is in %s of term %d, want a candidate of term %d", st.State, st.Term, term+1)
		}
		if c.count(raftpb.MsgVote) != asked {
			t.Error("the member has asked for votes while its own was not durable")
		}
		close(log.resume)
		c.leader(hung.id).mustPut("c")
	})
}

// Two syncs in a row take longer than the longest election timeout.
func TestElectionSucceedsOnSlowDisks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		for _, m := range c.members {
			m.syncTime.Store(int64(1100 * time.Millisecond))
		}
		c.halt(old.id)
		c.leader()
	})
}

// A tick falls between the installation of a received state and the next step of the applier.
func TestRecordAfterTransferHasItsMembers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var pauses atomic.Uint64
		c := newCluster(t, 3, func(cfg *Config) {
			shortLog(cfg)
			cfg.Observer.Event = func(e Event) {
				if e.Kind == Applied && e.Index > 30 && pauses.CompareAndSwap(e.Node, 0) {
					time.Sleep(cfg.TickInterval)
				}
			}
		})
		behind, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		c.isolate(behind.id)
		c.add(4, nil)
		lead.mustChange(change(raftpb.ConfChangeAddNode, 4, "{}"))
		c.start(4)
		keys := c.writeSegments(4)
		pauses.Store(behind.id)
		c.setDrop(nil)
		c.converge(keys...)
		time.Sleep(time.Second)
		c.halt(behind.id)
		log, err := wal.Load(behind.disk, "data/wal")
		c.must(err)
		if voters := log.Snapshot.GetConfState().GetVoters(); len(voters) != 4 {
			t.Errorf("the record at %d has the voters %v, want 4", log.Snapshot.GetIndex(), voters)
		}
	})
}

// storeWithoutCommitIndex gives a stopped member the entries that it lacks, but not the commit index that follows them
// in the log. A power cut can leave this.
func (m *member) storeWithoutCommitIndex(from *member) {
	w, log, err := wal.Open(m.disk, "data/wal", wal.Options{SegmentBytes: 64 << 10})
	m.c.must(err)
	next := log.Snapshot.GetIndex() + uint64(len(log.Entries)) + 1
	missed, err := from.node.store.Entries(next, from.node.AppliedIndex()+1, 1<<30)
	m.c.must(err)
	for _, e := range missed {
		m.c.must(w.Append(nil, []*raftpb.Entry{e}, nil))
		m.c.must(w.Sync())
	}
	m.c.must(w.Close())
}

// Two of the three old voters are cut off. They must not form a majority beside the three other voters.
func TestStartIsAtMostOneChangeBehindItsLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		torn, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		torn.sm.persist()
		c.halt(torn.id)
		for _, id := range []uint64{4, 5} {
			c.add(id, nil)
			lead.mustChange(change(raftpb.ConfChangeAddNode, id, "{}"))
			c.start(id)
		}
		c.converge("a")
		torn.storeWithoutCommitIndex(lead)
		minority := func(id uint64) bool { return id <= 3 && id != lead.id }
		c.setDrop(func(m *raftpb.Message) bool { return minority(m.GetFrom()) != minority(m.GetTo()) })
		lead.mustPut("acknowledged")
		c.start(torn.id)
		time.Sleep(10 * time.Second)
		if torn.node.Lead() != 0 {
			t.Errorf("two of five voters have elected member %d", torn.node.Lead())
		}
		torn.mustHaveVoters(1, 2, 3, 4)
		c.setDrop(nil)
		c.converge("acknowledged")
	})
}

// A crash has left a database that is ahead of the commit index in the log. The member then releases the old segments
// before it hears from a leader.
func TestRecordIsUsableWithoutNewCommitIndex(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries = 20 })
		m, lead := c.follower(), c.leader()
		c.halt(m.id)
		keys := c.writeSegments(4)
		m.storeWithoutCommitIndex(lead)
		writeFile(m.disk, "data/db", lead.image().data)
		c.isolate(m.id)
		before := m.segments()
		c.start(m.id)
		c.eventually("the release of the log", func() bool { return m.segments() < before })
		c.crash(m.id, 1)
		c.start(m.id)
		c.setDrop(nil)
		c.converge(keys...)
	})
}

// takenImage is the state of a member, in memory.
type takenImage struct {
	Snapshot
	data []byte
}

func (m *member) image() takenImage {
	s, err := m.sm.Snapshot(m.c.t.Context())
	m.c.must(err)
	var data bytes.Buffer
	_, err = s.WriteTo(&data)
	m.c.must(err)
	return takenImage{s, data.Bytes()}
}

// slowRebuild is a state machine that takes long to put an image in place.
type slowRebuild struct{ StateMachine }

func (s slowRebuild) Rebuild(file string, index uint64, reapply func() error) error {
	time.Sleep(10 * time.Second)
	return s.StateMachine.Rebuild(file, index, reapply)
}

// The log outgrows its memory after the applier has decided to rebuild, and before the image is in place.
func TestHoldLastsUntilRebuildEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			shortLog(cfg)
			cfg.LogMemoryBytes, cfg.StateMachine = 400<<10, slowRebuild{cfg.StateMachine}
		})
		damaged, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		_, release, err := damaged.node.HoldLog()
		c.must(err)
		defer release()
		image := lead.image()
		writeFile(damaged.disk, "data/image", image.data)
		c.writeSegments(4)
		rebuilt := make(chan error, 1)
		go func() {
			rebuilt <- damaged.node.Rebuild(t.Context(), "data/image", image.Index, image.Term, image.ConfState)
		}()
		time.Sleep(time.Millisecond)
		keys := c.writeSegments(4)
		c.must(<-rebuilt)
		c.crash(damaged.id, 1) // the start needs the log from the index of the image
		c.start(damaged.id)
		c.converge(keys...)
	})
}

// A crash has kept the first entries of a new term, but not the term. A late append of the former leader contradicts
// them, which is no sign of lost writes.
func TestStartIsInTheTermOfItsLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, nil)
		torn, old := c.follower(), c.leader()
		old.mustPut("a")
		c.converge("a")
		index, term := old.node.AppliedIndex(), old.node.Term()
		c.halt(torn.id)
		c.halt(old.id)
		lead := c.leader()
		for _, id := range []uint64{6, 7} {
			lead.mustChange(change(raftpb.ConfChangeAddLearnerNode, id, "{}"))
		}
		torn.storeWithoutCommitIndex(lead)
		c.isolate(torn.id)
		c.start(torn.id)
		time.Sleep(time.Millisecond)
		c.must(torn.node.Step(t.Context(), &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(old.id), To: new(torn.id), Term: new(term),
			Index: new(index), LogTerm: new(term), Entries: []*raftpb.Entry{{Index: new(index + 1), Term: new(term)}},
		}))
		time.Sleep(time.Millisecond)
		c.must(torn.node.Err())
		c.crash(torn.id, 1) // before a request for pre-votes makes the term durable
		log, err := wal.Load(torn.disk, "data/wal")
		c.must(err)
		if got, want := log.HardState.GetTerm(), lead.node.Term(); got != want {
			t.Errorf("the log is in term %d, but entries of term %d were applied", got, want)
		}
		c.start(torn.id)
		c.setDrop(nil)
		lead.mustPut("b")
		c.converge("a", "b")
	})
}

// failingRestore is a state machine that takes long to install a received state, and then fails.
type failingRestore struct{ StateMachine }

func (failingRestore) Restore(string, uint64, uint64) error {
	time.Sleep(10 * time.Second)
	return errors.New("the disk has failed")
}

// A late append waits behind a snapshot. Its response would acknowledge the snapshot, too.
func TestFailedInstallationIsNotAcknowledged(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			shortLog(cfg)
			cfg.StateMachine = failingRestore{cfg.StateMachine}
		})
		behind, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		stored := behind.node.AppliedIndex()
		c.isolate(behind.id)
		c.writeSegments(4)
		c.setDrop(nil)
		c.eventually("the snapshot is accepted", func() bool { return behind.node.CommittedIndex() > stored })
		term := lead.node.Term()
		c.must(behind.node.Step(t.Context(), &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(lead.id), To: new(behind.id), Term: new(term),
			Index: new(stored), LogTerm: new(term),
		}))
		<-behind.node.Done()
		time.Sleep(time.Second)
		if match := lead.node.Status().Progress[behind.id].Match; match > stored {
			t.Errorf("the member has acknowledged index %d, but its state ends at %d", match, stored)
		}
	})
}

// A state transfer takes a member beyond the image for which a rebuild waits, and no entry follows.
func TestStateTransferEndsTheWaitOfRebuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, shortLog)
		damaged, lead := c.follower(), c.leader()
		lead.mustPut("a")
		c.converge("a")
		_, release, err := damaged.node.HoldLog()
		c.must(err)
		defer release()
		c.isolate(damaged.id)
		lead.mustPut("b")
		image := lead.image()
		writeFile(damaged.disk, "data/image", image.data)
		c.writeSegments(4)
		time.AfterFunc(time.Second, func() { c.setDrop(nil) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = damaged.node.Rebuild(ctx, "data/image", image.Index, image.Term, image.ConfState)
		if !errors.Is(err, ErrLogTrimmed) {
			t.Errorf("the rebuild has returned %v, want %v", err, ErrLogTrimmed)
		}
	})
}
