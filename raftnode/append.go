package raftnode

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// appendJob is work for the appender: a message from raft, a snapshot record, or a notice about the part of the log that other members
// need.
type appendJob struct {
	message *raftpb.Message
	// own means that the entries in message include commands that this member proposed as leader.
	own bool
	// install is the received file for the snapshot in message.
	install *install
	// record is a snapshot record to write. The state machine has durably reached its index, so the log before it may be released.
	record *walpb.Snapshot
	synced chan struct{} // closed when record is durable
	// keep is the part of the log that other members need, which must not be released.
	keep *logKeep
}

// logKeep is the part of the log that other members need.
type logKeep struct {
	from  uint64 // index at which this part begins
	bytes int64  // maximum size of the log that is kept for other members
}

// appender writes raft's entries and hard state to the WAL, and then sends the responses that had to wait for the sync. Only
// its own goroutine uses it.
type appender struct {
	id        uint64
	cfg       *Config
	wal       *wal.WAL
	store     *logStore
	transport Transport
	log       *zap.Logger
	life      *lifetime
	jobs      *mailbox[appendJob]
	votes     *mailbox[voteJob] // messages of an election, which are sent before the next group of jobs
	applies   *mailbox[applyJob]
	answers   *mailbox[localEvent] // to the loop

	// released is the index up to which the WAL was last released.
	released uint64
	acked    acknowledged
	// hard is the last hard state that was written. Until then, it is the one with which raft has started, whose commit
	// index may be higher than that in the WAL.
	hard    *raftpb.HardState
	ballots []voteJob // a buffer for votes
}

func newAppender(n *Node) *appender {
	return &appender{
		id: n.cfg.ID, cfg: n.cfg, wal: n.cfg.WAL, store: n.store, transport: n.cfg.Transport, log: n.cfg.Logger, life: n.life,
		jobs: n.appends, applies: n.applies, answers: n.loop.answers, released: n.cfg.Recovered.Snapshot.GetIndex(),
		acked: acknowledged{repeatAfter: n.cfg.TickInterval / 2}, votes: n.votes, hard: n.store.initialState,
	}
}

// run processes jobs until the node stops. Jobs that arrive during a sync share the next sync, up to syncBytes.
func (a *appender) run() {
	defer close(a.life.append.done)
	a.wal.WaitForSpace(a.life.append.stop, func(err error) {
		if errors.Is(err, wal.ErrDisplaced) {
			a.log.Error("the data directory is gone: writes wait until it is back; if no other member has the data, "+
				"run `upkeepctl snapshot save` before you stop this one", zap.Error(err))
			return
		}
		a.log.Error("the disk of the log is full: writes wait until there is space, and nothing acknowledged is lost; free space", zap.Error(err))
	})
	var jobs []appendJob
	for {
		jobs = a.jobs.take(jobs)
		if len(jobs) > 0 {
			if err := a.appendAll(jobs); err != nil {
				a.life.fail(err)
				// The log has failed, so nothing may be acknowledged any more. Process no more jobs, and wait for the node to stop.
				<-a.life.append.stop
				return
			}
			continue
		}
		select {
		case <-a.jobs.wake:
		case <-a.life.append.stop:
			return
		}
	}
}

// appendAll processes the jobs in order, in groups of up to syncBytes. A snapshot from the leader also ends a group.
func (a *appender) appendAll(jobs []appendJob) error {
	from, bytes := 0, 0
	for i, job := range jobs {
		if job.message == nil {
			continue
		}
		snapshot := !raft.IsEmptySnap(job.message.GetSnapshot())
		size := bytesOf(job.message.Entries)
		if snapshot || bytes > 0 && bytes+size > syncBytes {
			if err := a.appendGroup(jobs[from:i]); err != nil {
				return err
			}
			from, bytes = i, 0
		}
		bytes += size
		if snapshot {
			if err := a.appendSnapshot(job); err != nil {
				return err
			}
			from, bytes = i+1, 0
		}
	}
	return a.appendGroup(jobs[from:])
}

// appendGroup writes the entries of all jobs and the last hard state, syncs, and then sends all responses.
func (a *appender) appendGroup(jobs []appendJob) error {
	if err := a.sendVotes(); err != nil || len(jobs) == 0 {
		return err
	}
	var hs *raftpb.HardState
	release := a.wal.Cramped()
	for _, job := range jobs {
		if job.keep != nil {
			a.wal.Keep(job.keep.from, job.keep.bytes)
			release = true
			continue
		}
		if job.record != nil {
			if err := a.wal.Append(nil, nil, job.record); err != nil {
				return err
			}
			hs = a.hard // a start ignores a record that the commit index in the WAL does not cover
			a.released, release = job.record.GetIndex(), true
			continue
		}
		if err := a.write(job.message.Entries); err != nil {
			return err
		}
		if job.message.Term != nil {
			hs = a.hardStateOf(job.message)
		}
	}
	if hs != nil {
		if err := a.wal.Append(hs, nil, nil); err != nil {
			return err
		}
	}
	if err := a.wal.Sync(); err != nil {
		return err
	}
	if release {
		a.releaseLog()
	}
	var ev localEvent
	var outgoing []*raftpb.Message
	for _, job := range jobs {
		if job.record != nil {
			a.log.Info("saved snapshot to disk", zap.Uint64("snapshot-index", job.record.GetIndex()))
			close(job.synced)
		}
		if job.message == nil {
			continue
		}
		if err := a.stored(job.message.Entries); err != nil {
			return err
		}
		if job.own {
			ev.appends++
		}
		outgoing = a.sortResponses(job.message.Responses, &ev, outgoing)
	}
	a.deliver(ev, outgoing)
	return nil
}

// write appends entries to the WAL. If they exceed maxSyncBytes, it syncs all but the last part of them.
func (a *appender) write(entries []*raftpb.Entry) error {
	for {
		part := limitSize(entries, maxSyncBytes)
		entries = entries[len(part):]
		if err := a.wal.Append(nil, part, nil); err != nil || len(entries) == 0 {
			return err
		}
		if err := a.wal.Sync(); err != nil {
			return err
		}
	}
}

// stored adds entries, which are now durable, to raft's storage.
func (a *appender) stored(entries []*raftpb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	a.cfg.report(Event{Kind: Synced, Index: entries[len(entries)-1].GetIndex()})
	return a.store.append(entries)
}

// releaseLog removes the segments that no member needs any more.
func (a *appender) releaseLog() {
	if err := a.wal.Release(a.released); err != nil {
		a.log.Warn("cannot remove an old segment of the log", zap.Error(err))
	}
	a.cfg.report(Event{Kind: Released, Index: a.wal.First()})
}

func (a *appender) hardStateOf(m *raftpb.Message) *raftpb.HardState {
	return a.newest(m.GetTerm(), m.GetVote(), m.GetCommit())
}

// sortResponses adds the responses to this member's own raft to ev, and the responses to other members to the slice outgoing, which it
// returns. It omits repeated acknowledgements (see acknowledged).
func (a *appender) sortResponses(responses []*raftpb.Message, ev *localEvent, outgoing []*raftpb.Message) []*raftpb.Message {
	for _, m := range responses {
		switch {
		case m.GetTo() == a.id:
			ev.messages = append(ev.messages, m)
		case !a.acked.repeats(m, time.Now()):
			outgoing = append(outgoing, m)
		}
	}
	return outgoing
}

func (a *appender) deliver(ev localEvent, outgoing []*raftpb.Message) {
	if len(outgoing) > 0 {
		a.transport.Send(outgoing)
	}
	if ev.appends > 0 || len(ev.messages) > 0 {
		a.answers.put(ev)
	}
}

// appendSnapshot replaces the log with a snapshot from the leader. First it makes the snapshot record durable. Then the applier replaces
// the state with the received file. If the member crashes between these steps, the next start puts the file in place.
func (a *appender) appendSnapshot(job appendJob) error {
	m := job.message
	md := m.GetSnapshot().GetMetadata()
	record := &walpb.Snapshot{
		Index: new(md.GetIndex()), Term: new(md.GetTerm()), ConfState: wal.FromConfState(md.GetConfState()),
	}
	var hs *raftpb.HardState
	if m.Term != nil {
		hs = a.hardStateOf(m)
	}
	if err := a.wal.Append(hs, m.Entries, record); err != nil {
		return err
	}
	if err := a.wal.Sync(); err != nil {
		return err
	}
	restored := make(chan struct{})
	a.applies.put(applyJob{restore: &restoreJob{metadata: md, install: job.install, done: restored}})
	select {
	case <-restored:
	case <-a.life.apply.done:
		return a.life.stopped() // later jobs must not be acknowledged either, because the state is not in place
	}
	a.released = md.GetIndex()
	a.releaseLog()
	a.cfg.report(Event{Kind: Synced, Index: md.GetIndex()})
	if err := a.stored(m.Entries); err != nil {
		return err
	}
	var ev localEvent
	outgoing := a.sortResponses(m.Responses, &ev, nil)
	a.deliver(ev, outgoing)
	return nil
}
