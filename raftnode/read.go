package raftnode

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// A linearizable read returns every write that was acknowledged before the read began. Unless it is the only voter, no member can guarantee
// that on its own. A follower may not have applied the latest writes. A leader may have been replaced without noticing it: if it is cut off,
// the other members elect a new leader, which commits writes that the old one never receives.
//
// So the leader notes its commit index, and asks the other voters whether they still follow it. If a majority does, the commit index covers
// every write that was acknowledged before. The reason is that a later leader can commit a write only with a majority, and any two
// majorities have a member in common. That member would already have been in the later term, and would not have confirmed the old leader.
//
// The confirmed commit index is called the read index. The member that serves the read waits until it has applied the log up to the read
// index, and then reads its own state.
//
// A member sends only one request for a read index at a time. Reads that arrive in the meantime gather in a round, and share the next
// request. They cannot share the request in progress, because writes may have been acknowledged since it was sent.

// readRetry is the time after which an unanswered request for a read index is repeated.
const readRetry = 500 * time.Millisecond

// readRound is a group of reads that share one read index.
type readRound struct {
	start time.Time
	done  chan struct{}
	err   error  // set before done is closed
	index uint64 // the read index; set when it is known
	first uint64 // the ID of the first request that was sent after all of these reads had begun
}

func (r *readRound) finish(err error) {
	r.err = err
	close(r.done)
}

// readRounds contains the rounds that several goroutines access. The rounds in readIndexer are accessed only by the loop.
//
// A round moves through these stages: next (gathers reads) -> readIndexer.requested (read index requested) -> applying -> done.
type readRounds struct {
	mu struct {
		sync.Mutex
		next *readRound
		// applying are the rounds that wait for the state machine to reach their index, in order of index.
		applying []*readRound
	}
	// waitIndex is the lowest index for which a round waits, or math.MaxUint64 if there is none. The applier compares it with the index of
	// each applied entry, so that it locks mu only if a round can be finished.
	waitIndex atomic.Uint64
	// led is the configuration while this member is the leader and has committed an entry of its term. A majority of
	// its voters then makes the commit index a read index. Otherwise, and in a joint configuration, led is nil. The
	// loop updates it before it hands out the messages of a Ready, and so before this member can vote for another one.
	led atomic.Pointer[raftpb.ConfState]
}

// readIndexer requests read indexes for the rounds. It is a part of the loop.
type readIndexer struct {
	cfg     *Config
	raft    *raftState
	applied *atomic.Uint64 // indexes.applied
	shared  *readRounds

	// requested are the rounds that wait for the answer to a request, oldest first.
	requested []*readRound
	// id is the ID of the latest request. No two requests of a member have the same ID, not even after a restart.
	id uint64
	// issued is the time at which the latest request was sent, or zero if no request is in progress.
	issued time.Time
}

func (r *readRounds) init() { r.waitIndex.Store(^uint64(0)) }

// LinearizableRead returns when this member has applied every entry that was committed in the cluster before the call. Concurrent calls
// share one exchange with the other voters, if there are any.
func (n *Node) LinearizableRead(ctx context.Context) error {
	if n.IsUpToDate(raft.None) {
		return nil
	}
	return n.ReadInRound(ctx)
}

// IsUpToDate reports whether a read is linearizable without a call of LinearizableRead. This member must be the leader,
// must have applied its committed entries, and must be a majority, alone or together with follower (see mayAnswer).
//
// follower is the member that has forwarded the read, or 0. Its Lead must have named this member after the read began.
func (n *Node) IsUpToDate(follower uint64) bool {
	voters := n.readRounds.led.Load().GetVoters()
	confirmed := slices.Equal(voters, []uint64{n.cfg.ID}) || isMajority(voters, n.cfg.ID, follower)
	index := n.indexes.committed.Load()
	return confirmed && !n.life.isStopping() && n.indexes.applied.Load() >= index
}

// ReadInRound is like LinearizableRead, but involves the loop even if this member is the only voter. So a health check that calls it also
// notices a loop that hangs.
func (n *Node) ReadInRound(ctx context.Context) error {
	n.readRounds.mu.Lock()
	round := n.readRounds.mu.next
	fresh := round == nil
	if fresh {
		round = &readRound{start: time.Now(), done: make(chan struct{})}
		n.readRounds.mu.next = round
	}
	n.readRounds.mu.Unlock()
	if fresh {
		signal(n.loop.wake)
	}
	select {
	case <-round.done:
		return round.err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.life.done:
		select {
		case <-round.done:
			return round.err
		default:
			return n.life.stopped()
		}
	}
}

func (r *readRounds) takeNext() *readRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.mu.next
	r.mu.next = nil
	return next
}

// accept requests a read index unless a request is in progress. A new leader first waits until an entry of its own term is committed,
// because until then, its commit index may be lower than that of the previous leader. Raft itself does not wait for this if the leader is
// the only voter.
func (r *readIndexer) accept() {
	if !r.issued.IsZero() || r.raft.lead == raft.None || r.raft.role == raft.StateLeader && !r.raft.termCommitted {
		return
	}
	if next := r.shared.takeNext(); next != nil {
		next.first = r.id + 1
		r.requested = append(r.requested, next)
	}
	if len(r.requested) == 0 {
		return
	}
	r.id++
	r.issued = time.Now()
	r.raft.raw.ReadIndex(binary.BigEndian.AppendUint64(nil, r.id))
}

// publishLed updates readRounds.led.
func (r *readIndexer) publishLed() {
	led := r.raft.conf.inForce()
	if r.raft.role != raft.StateLeader || !r.raft.termCommitted || len(led.GetVotersOutgoing()) > 0 {
		led = nil
	}
	if r.shared.led.Load() != led {
		r.shared.led.Store(led)
	}
}

// reissue ends the wait for the current answer, so that the next call of accept sends a new request. The new request also serves the reads
// that have arrived in the meantime.
func (r *readIndexer) reissue() { r.issued = time.Time{} }

// handleReadState handles the answer to a request for a read index.
//
// If the round trip takes longer than readRetry, every answer arrives after its request was repeated. Such an answer still serves the reads that
// had begun before this request, but not the later ones.
func (r *readIndexer) handleReadState(rs raft.ReadState) {
	if len(rs.RequestCtx) != 8 {
		return
	}
	id, served := binary.BigEndian.Uint64(rs.RequestCtx), 0
	for served < len(r.requested) && r.requested[served].first <= id && id <= r.id {
		served++
	}
	if served == 0 {
		return
	}
	if id == r.id && !r.issued.IsZero() && r.raft.role == raft.StateLeader {
		r.raft.leader.confirm(r.issued)
	}
	r.shared.await(r.requested[:served], rs.Index, r.applied)
	if r.requested = slices.Delete(r.requested, 0, served); len(r.requested) == 0 {
		r.issued = time.Time{}
	}
}

// await finishes the given rounds as soon as this member has applied the log up to index.
func (r *readRounds) await(rounds []*readRound, index uint64, applied *atomic.Uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, round := range rounds {
		round.index = index
		r.mu.applying = append(r.mu.applying, round)
	}
	r.setWaitLocked()
	// waitIndex is set before the applied index is loaded. The applier does the reverse: it stores the applied index, and then loads
	// waitIndex. So at least one of the two notices that a round can be finished.
	r.releaseLocked(applied.Load())
}

func (r *readRounds) setWaitLocked() {
	if len(r.mu.applying) == 0 {
		r.waitIndex.Store(^uint64(0))
		return
	}
	r.waitIndex.Store(r.mu.applying[0].index)
}

func (r *readRounds) releaseLocked(applied uint64) {
	i := 0
	for ; i < len(r.mu.applying) && r.mu.applying[i].index <= applied; i++ {
		r.mu.applying[i].finish(nil)
	}
	if i > 0 {
		r.mu.applying = append(r.mu.applying[:0], r.mu.applying[i:]...)
		r.setWaitLocked()
	}
}

// release finishes the rounds whose index has been applied. The applier calls it after publishing the applied index.
func (r *readRounds) release(applied uint64) {
	if applied < r.waitIndex.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(applied)
}

// answer answers another member's request for a read index immediately, if this leader may do so. If it returns false, raft has to ask
// other members first.
func (r *readIndexer) answer(m *raftpb.Message) bool {
	if !r.mayAnswer(m.GetFrom()) {
		return false
	}
	r.cfg.Transport.Send([]*raftpb.Message{{
		Type: raftpb.MsgReadIndexResp.Enum(), From: new(r.cfg.ID), To: new(m.GetFrom()), Term: new(r.raft.term),
		Index: new(r.raft.raw.BasicStatus().GetCommit()), Entries: m.Entries,
	}})
	return true
}

// isTooEarly reports whether a learner's request for a read index has to be dropped, so that the learner repeats it. Raft would answer it with an
// outdated commit index, for the same reason as in accept.
func (r *readIndexer) isTooEarly() bool {
	return r.raft.role == raft.StateLeader && !r.raft.termCommitted && len(r.raft.conf.inForce().GetVoters()) == 1
}

// mayAnswer reports whether this member may answer a request for a read index without asking other members. This is the case if it is the
// leader, and forms a majority together with the member that sent the request.
//
// The request itself shows that its sender still followed this leader after the reads had begun. So at the time when the reads began,
// neither of the two was in a later term. A later leader needs a majority to commit a write, and every majority includes one of the two. So
// no later leader had committed a write that the reads would miss.
func (r *readIndexer) mayAnswer(from uint64) bool {
	conf := r.raft.conf.inForce()
	return r.raft.role == raft.StateLeader && r.raft.termCommitted && r.raft.isCurrent() &&
		len(conf.GetVotersOutgoing()) == 0 && isMajority(conf.GetVoters(), r.cfg.ID, from)
}

// isMajority reports whether the members a and b are a majority of the voters. a and b can be the same member: a former leader forwards
// requests to the new leader, which may be the member that sent the request.
func isMajority(voters []uint64, a, b uint64) bool {
	return a != b && len(voters) <= 3 && slices.Contains(voters, a) && slices.Contains(voters, b)
}

// tick repeats a request for a read index after readRetry, and fails the rounds that are older than the request timeout.
func (r *readIndexer) tick(now time.Time) {
	if !r.issued.IsZero() && now.Sub(r.issued) >= readRetry {
		r.cfg.Logger.Warn("waiting for ReadIndex response took too long, retrying",
			zap.Uint64("sent-request-id", r.id), zap.Duration("retry-timeout", readRetry))
		r.reissue()
	}
	overdue := func(round *readRound) bool { return now.Sub(round.start) >= r.cfg.RequestTimeout }
	kept := r.requested[:0]
	for _, round := range r.requested {
		if overdue(round) {
			r.fail(round, r.raft.timeoutError(round.start))
			continue
		}
		kept = append(kept, round)
	}
	if len(kept) < len(r.requested) {
		r.cfg.Logger.Warn("timed out waiting for read index response (local node might have slow network)",
			zap.Duration("timeout", r.cfg.RequestTimeout))
		if r.cfg.Observer.ReadIndexSlow != nil {
			r.cfg.Observer.ReadIndexSlow()
		}
	}
	if r.requested = kept; len(kept) == 0 {
		r.issued = time.Time{}
	}
	r.shared.mu.Lock()
	defer r.shared.mu.Unlock()
	if next := r.shared.mu.next; next != nil && overdue(next) {
		r.fail(next, r.raft.timeoutError(next.start))
		r.shared.mu.next = nil
	}
	applying := r.shared.mu.applying[:0]
	for _, round := range r.shared.mu.applying {
		if overdue(round) {
			r.fail(round, ErrTimeoutWaitApplied)
			continue
		}
		applying = append(applying, round)
	}
	r.shared.mu.applying = applying
	r.shared.setWaitLocked()
}

func (r *readIndexer) fail(round *readRound, err error) {
	round.finish(err)
	if r.cfg.Observer.ReadIndexFail != nil {
		r.cfg.Observer.ReadIndexFail()
	}
}

// failAll ends all rounds with an error, after the loop and the applier have ended. The rounds in readIndexer are not included: their calls
// return anyway when the node has stopped.
func (r *readRounds) failAll(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.next != nil {
		r.mu.next.finish(err)
		r.mu.next = nil
	}
	for _, round := range r.mu.applying {
		round.finish(err)
	}
	r.mu.applying = nil
}
