package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// A follower that lacks entries catches up from one of three sources:
//
//	     released      files of the log         in memory
//	  ───────────────┬───────────────────────┬──────────────►  log
//	        ▲        │          ▲            │      ▲
//	  state transfer │        a feed         │    raft
//
// Raft sends the entries that are in memory. If a follower needs older ones, raft requests a state transfer (MsgSnap) and stops sending
// entries to the follower. It resumes when the follower acknowledges an index from which the entries in memory continue, no matter how the
// follower has reached that index. A feed makes use of this: it reads committed entries from the files, and sends them in the same messages
// that raft would use.
//
// Every member keeps these files, because any member may be the next leader. The leader computes the first index that another member needs,
// and sends it in heartbeats, in the field Index, which raft does not use. When the log becomes larger than the state, the files are no
// longer kept, because sending the state is cheaper.
//
// It would take less code to let logStore.Entries read the files. But raft calls Entries on the loop, and cannot continue until the call
// returns. After one acknowledgement, raft may read up to maxInflightBytes. On a slow or busy disk, that takes longer than an election
// timeout, and meanwhile the leader would send no heartbeats and commit no writes. So a feed reads the files on a goroutine of its own.

const (
	// feedWindow is the maximum number of bytes that a feed has sent and the member has not acknowledged yet.
	feedWindow = maxInflightBytes
	// feedMessages is the maximum number of messages that a feed has sent and the member has not acknowledged yet.
	feedMessages = 4 * maxInflight
	// feedStall is the time without an acknowledgement after which a feed ends. Any link that is fast enough for heartbeats
	// delivers a message in less time.
	feedStall = 10 * time.Second
	// maxRejections is the number of feeds that a follower may reject because its log differs. After that, the follower is sent the state.
	maxRejections = 3
)

// Reasons for the end of a feed.
var (
	errRaftTookOver = errors.New("raft has taken over")
	errNotLeading   = errors.New("this member is no longer the leader")
	errFeedLost     = errors.New("messages were lost")
	errFeedRejected = errors.New("the member's log differs")
	errFeedStalled  = errors.New("nothing was acknowledged for " + feedStall.String())
)

// unreadableError ends a feed that cannot send the log. The log is damaged, has a gap where this member received the state, or contains
// entries that the follower may be unable to apply.
type unreadableError struct{ error }

func (e *unreadableError) Unwrap() error { return e.error }

// feed sends entries to one member. The loop starts and ends it, and tells it which entries the member has acknowledged.
type feed struct {
	to     uint64
	cancel context.CancelCauseFunc
	// from is the index of the entry that precedes the first one to send.
	from uint64
	// sent is the index of the last entry that was sent.
	sent atomic.Uint64
	// acked is the index of the last entry that the member has acknowledged.
	acked atomic.Uint64
	moved chan struct{} // capacity 1; a token means that acked has changed
}

// rejection records that a follower has rejected entries, because its log ends before them or differs from the leader's.
type rejection struct {
	// hint is the highest index at which the logs may agree.
	hint uint64
	// feeds is the number of feeds that the follower has rejected.
	feeds int
}

// feeds manages the feeds to followers for which raft has requested a state transfer. Raft's name for the state of such a follower is
// StateSnapshot. feeds is a part of the loop.
type feeds struct {
	cfg       *Config
	raft      *raftState
	store     *logStore
	committed *atomic.Uint64 // indexes.committed
	senders   *senders
	states    *stateSender
	loop      *loopQueues

	// to contains the current feed to each member. It is cleared when the role or the term changes.
	to map[uint64]*feed
	// rejections contains the latest rejection by each member. It is cleared when the role or the term changes.
	rejections map[uint64]rejection
	// tookOver is the commit index at which this member became the leader.
	tookOver uint64
}

// catchUp sends a member the entries or the state that it lacks. m is the MsgSnap with which raft requests this. If the member's log ends
// before barrier, the member is always sent the state.
func (s *feeds) catchUp(m *raftpb.Message, barrier uint64) {
	to := m.GetTo()
	from, known := s.lastCommon(to)
	ctx, cancel := context.WithCancelCause(s.senders.ctx)
	f := &feed{to: to, cancel: cancel, from: from, moved: make(chan struct{}, 1)}
	f.sent.Store(from)
	s.end(to, errFeedLost)
	s.to[to] = f
	w := &feedWriter{
		feed: f, cfg: s.cfg, store: s.store, committed: s.committed, ctx: ctx, request: m, index: from,
		loop: s.loop, states: s.states,
	}
	// An empty follower is always sent the state. The log alone may not be enough: if the cluster was restored from a snapshot, the log
	// does not contain the restored data.
	logSuffices := known && from != 0 && from >= barrier
	s.senders.Go(func() {
		defer cancel(nil)
		w.catchUp(logSuffices)
	})
}

// lastCommon returns the index of the last entry that a follower is assumed to share with this leader. The follower verifies this when it
// receives the next entries. known is false if there is no such index.
func (s *feeds) lastCommon(id uint64) (index uint64, known bool) {
	// The logs are certain to be equal up to Match. But on a new leader, Match is 0 until the member has acknowledged an entry.
	s.raft.raw.WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		if of == id {
			index = pr.Match
		}
	})
	if index > 0 {
		return index, true
	}
	r, hasRejected := s.rejections[id]
	if !hasRejected { // it has been away for the whole term, perhaps as the last leader
		return s.tookOver, true
	}
	return r.hint, r.feeds < maxRejections
}

// askIfAhead asks a member for its position if it is due to get the state, but has applied more than it has
// acknowledged. It has copied a database by itself then, and may have no room for another one. Raft would learn of this
// only at the end of the transfer.
func (s *feeds) askIfAhead(id, applied uint64) {
	isAhead := false
	s.raft.raw.WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		if of == id {
			isAhead = pr.State == tracker.StateSnapshot && applied > pr.Match
		}
	})
	if isAhead {
		// A follower answers an append below its commit index by acknowledging that index.
		s.cfg.Transport.Send([]*raftpb.Message{{
			Type: raftpb.MsgApp.Enum(), To: new(id), From: new(s.cfg.ID), Term: new(s.raft.term),
			Index: new(uint64(0)), LogTerm: new(uint64(0)),
		}})
	}
}

// forget removes f, and reports whether f was still the current feed to its member.
func (s *feeds) forget(f *feed) bool {
	if s.to[f.to] != f {
		return false
	}
	delete(s.to, f.to)
	return true
}

// end cancels the feed to a member, if there is one. The feed then ends with the given cause.
func (s *feeds) end(id uint64, cause error) {
	if f := s.to[id]; f != nil {
		delete(s.to, id)
		f.cancel(cause)
	}
}

func (s *feeds) endAll(why error) {
	for id := range s.to {
		s.end(id, why)
	}
	clear(s.rejections)
}

// noteResponse updates feeds and rejections after raft has processed a member's MsgAppResp.
func (s *feeds) noteResponse(m *raftpb.Message) {
	id := m.GetFrom()
	f := s.to[id]
	if m.GetReject() {
		r := s.rejections[id]
		r.hint = m.GetRejectHint()
		switch {
		case f == nil || m.GetIndex() > f.sent.Load():
			// The member has rejected a message from raft, not one from a feed. So a feed that is in progress continues.
		case m.GetIndex() > f.from:
			f.cancel(errFeedLost)
		default:
			// The follower's entry at the rejected index may have an older term, so the next feed must start at a lower index.
			r.hint = min(r.hint, max(m.GetIndex(), 1)-1)
			r.feeds++
			f.cancel(errFeedRejected)
		}
		s.rejections[id] = r
		return
	}
	if f == nil {
		if len(s.rejections) > 0 {
			delete(s.rejections, id)
		}
		return
	}
	waits := false
	s.raft.raw.WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		// In StateSnapshot, raft waits for the feed to bring the member up to date. When an acknowledgement shows that the entries in
		// memory are enough, raft leaves this state and sends them itself.
		waits = waits || of == id && pr.State == tracker.StateSnapshot
	})
	if !waits {
		s.end(id, errRaftTookOver)
		return
	}
	if m.GetIndex() > f.acked.Load() {
		f.acked.Store(m.GetIndex())
		signal(f.moved)
	}
}

// feedWriter sends the appends of a feed. Only the feed's goroutine uses it.
type feedWriter struct {
	*feed
	cfg       *Config
	store     *logStore
	committed *atomic.Uint64 // indexes.committed
	loop      *loopQueues
	states    *stateSender
	ctx       context.Context
	request   *raftpb.Message // the message with which raft requests the state transfer
	// connected is the result of Transport.ActiveSince at the start of the feed. If the result changes, the connection was interrupted, and
	// messages were lost.
	connected time.Time
	// index and term are those of the entry before the next one to send. term is 0 until the first entry was read.
	index, term uint64
	// inflight are the messages that are not acknowledged yet, oldest first.
	inflight []inflightAppend
	// bytes is the total size of the messages in inflight.
	bytes int
}

type inflightAppend struct {
	last  uint64
	bytes int
}

// catchUp sends the missing log entries if they suffice and are smaller than the state. Otherwise it sends the state.
func (w *feedWriter) catchUp(logSuffices bool) {
	if !logSuffices || !w.logIsSmaller() {
		w.loop.calls.put(func(l *loop) { l.feeds.forget(w.feed) })
		w.states.send(w.request)
		return
	}
	w.cfg.Logger.Info("sending missing log entries to a member", zap.Uint64("to", w.to), zap.Uint64("from-index", w.from+1))
	w.cfg.report(Event{Kind: Feeding, Index: w.from, Message: w.request})
	w.connected = w.cfg.Transport.ActiveSince(w.to)
	err := w.run()
	if damage, found := errors.AsType[*wal.CorruptError](err); found {
		w.cfg.Logger.Warn("cannot read a file of the log; sending the state instead",
			zap.String("file", damage.File), zap.Int64("offset", damage.Offset), zap.String("reason", damage.Reason))
	}
	w.cfg.Logger.Info("stopped sending log entries", zap.Uint64("to", w.to), zap.Uint64("up-to-index", w.sent.Load()), zap.Error(err))
	w.loop.calls.put(func(l *loop) {
		switch {
		case !l.feeds.forget(w.feed):
		case errors.As(err, new(*unreadableError)):
			w.states.send(w.request)
		default:
			l.raft.raw.ReportSnapshot(w.to, raft.SnapshotFailure)
		}
	})
}

// logIsSmaller reports whether the missing part of the log is on disk and smaller than the state. A part that is slightly larger also
// counts as smaller, because sending the state takes more work: the member must put it in place, and then still needs the latest entries.
func (w *feedWriter) logIsSmaller() bool {
	if w.cfg.StateBytes == nil {
		return false
	}
	bytes, there, err := w.cfg.WAL.BytesFrom(w.from)
	if err != nil {
		w.cfg.Logger.Warn("cannot determine the size of the log", zap.Error(err))
	}
	return err == nil && there && bytes <= w.cfg.StateBytes()+w.cfg.WAL.SegmentBytes()/4
}

// run sends the missing entries until ctx ends, and returns the reason for the end. When it reaches the entries that are still in memory,
// it waits until the member has acknowledged everything. Then raft takes over, unless the next entries have been dropped from memory in the
// meantime. In that case, run continues.
func (w *feedWriter) run() error {
	// Start with the entry at w.from, which the follower already has. It is not sent. Only its term is needed: the follower compares it to
	// verify that its log matches.
	log := w.cfg.WAL.ReadFrom(w.from)
	for {
		next := log.Next()
		var ended error
		if err := log.Read(func(ents []*raftpb.Entry) error { ended = w.entries(ents); return ended }); ended != nil {
			return ended
		} else if err != nil {
			return &unreadableError{err}
		}
		if log.Next() > next {
			continue
		}
		// The files contain no more committed entries at the moment. The next write to the log may add some, so read again after a tick.
		again := time.Now().Add(w.cfg.TickInterval)
		if err := w.wait(func() bool { return !time.Now().Before(again) }); err != nil {
			return err
		}
	}
}

func (w *feedWriter) entries(ents []*raftpb.Entry) error {
	if w.term == 0 {
		w.term = ents[0].GetTerm()
		ents = ents[1:]
	}
	if w.cfg.plainLog() && slices.ContainsFunc(ents, func(e *raftpb.Entry) bool { return !IsPlain(e) }) {
		return &unreadableError{ErrPlainLog}
	}
	for len(ents) > 0 {
		n, bytes := 0, 0
		for n < len(ents) && (n == 0 || bytes+int(entrySize(ents[n])) <= maxMessageBytes) {
			bytes += int(entrySize(ents[n]))
			n++
		}
		if err := w.append(ents[:n:n], bytes); err != nil {
			return err
		}
		ents = ents[n:]
	}
	return nil
}

func (w *feedWriter) append(ents []*raftpb.Entry, bytes int) error {
	room := func() bool { return w.bytes == 0 || w.bytes+bytes <= feedWindow && len(w.inflight) < feedMessages }
	if first, _ := w.store.FirstIndex(); w.index+1 >= first {
		room = func() bool { return w.bytes == 0 }
	}
	if err := w.wait(room); err != nil {
		return err
	}
	last := ents[len(ents)-1]
	w.sendAppend(ents)
	w.index, w.term = last.GetIndex(), last.GetTerm()
	w.sent.Store(w.index)
	w.inflight = append(w.inflight, inflightAppend{w.index, bytes})
	w.bytes += bytes
	return nil
}

// sendAppend sends entries that follow those sent before.
func (w *feedWriter) sendAppend(ents []*raftpb.Entry) {
	w.cfg.Transport.Send([]*raftpb.Message{{
		Type: raftpb.MsgApp.Enum(), To: new(w.to), From: new(w.request.GetFrom()), Term: new(w.request.GetTerm()),
		Index: new(w.index), LogTerm: new(w.term), Entries: ents, Commit: new(w.committed.Load()),
	}})
}

// wait returns nil when done returns true. It returns an error when the feed is cancelled, when nothing was acknowledged for feedStall,
// or when the connection was interrupted.
func (w *feedWriter) wait(done func() bool) error {
	stalled := time.Now().Add(feedStall)
	look := time.NewTicker(w.cfg.TickInterval)
	defer look.Stop()
	for {
		for len(w.inflight) > 0 && w.inflight[0].last <= w.acked.Load() {
			w.bytes -= w.inflight[0].bytes
			w.inflight = w.inflight[1:]
			stalled = time.Now().Add(feedStall)
		}
		switch {
		case w.ctx.Err() != nil:
			return context.Cause(w.ctx)
		case done():
			return nil
		case time.Now().After(stalled):
			return errFeedStalled
		case !w.cfg.Transport.ActiveSince(w.to).Equal(w.connected):
			return fmt.Errorf("%w: the connection was interrupted", errFeedLost)
		}
		select {
		case <-w.moved:
		case <-look.C:
			// A member that is behind drops appends without a response. It rejects this empty one when it has caught up, which starts a new feed.
			if len(w.inflight) > 0 {
				w.sendAppend(nil)
			}
		case <-w.ctx.Done():
		}
	}
}
