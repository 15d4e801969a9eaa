package raftnode

import (
	"context"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// loopQueues are the queues through which other goroutines communicate with the loop. Only inbox and bulk are bounded, so only
// sending to them can block.
type loopQueues struct {
	wake      chan struct{}        // shared by the mailboxes
	inbox     chan *raftpb.Message // messages from other members, except those in bulk
	bulk      chan *raftpb.Message // appends and forwarded commands from other members
	large     chan struct{}        // holds a token for each large message in bulk
	answers   *mailbox[localEvent]
	calls     *mailbox[func(*loop)] // functions to run on the loop's goroutine
	proposals *mailbox[*proposal]
	crowd     crowd
	life      *lifetime
}

// localEvent is an answer of the appender or the applier.
type localEvent struct {
	messages []*raftpb.Message
	// appends is the number of appends that have become durable. It counts only those with commands that this member proposed as leader.
	appends int
}

func newLoopQueues(life *lifetime) *loopQueues {
	wake := make(chan struct{}, 1)
	return &loopQueues{
		wake: wake, inbox: make(chan *raftpb.Message, queuedMessages),
		bulk: make(chan *raftpb.Message, queuedMessages), large: make(chan struct{}, largeMessages),
		answers: newMailbox[localEvent](wake), calls: newMailbox[func(*loop)](wake),
		proposals: newMailbox[*proposal](wake), life: life,
	}
}

// IsBulk reports whether a message belongs in the queue for bulk data, and in the transport's lane for it. This
// includes appends without entries, because they must not overtake earlier appends.
//
// A forwarded alarm does not. It must overtake the writes that it is to stop, and no window limits those whose calls
// have timed out while they wait for the leader.
func IsBulk(m *raftpb.Message) bool {
	if m.GetType() == raftpb.MsgProp {
		return len(m.Entries) != 1 || !isAlarm(m.Entries[0])
	}
	return m.GetType() == raftpb.MsgApp
}

func isAlarm(e *raftpb.Entry) bool { return commandIn(e) == alarmField }

// separateAlarms returns the messages in which to forward a proposal. Each alarm has its own; see IsBulk.
func separateAlarms(m *raftpb.Message) (messages []*raftpb.Message) {
	for i := 0; i < len(m.Entries) && len(m.Entries) > 1; {
		if !isAlarm(m.Entries[i]) {
			i++
			continue
		}
		alarm := []*raftpb.Entry{m.Entries[i]}
		messages = append(messages, &raftpb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Entries: alarm})
		m.Entries = slices.Concat(m.Entries[:i], m.Entries[i+1:])
	}
	return append(messages, m)
}

func isLarge(m *raftpb.Message) bool { return IsBulk(m) && bytesOf(m.Entries) > largeBytes }

// deliver queues a message from another member. It blocks while the queue is full.
func (q *loopQueues) deliver(ctx context.Context, m *raftpb.Message) error {
	if m.GetType() != raftpb.MsgProp {
		return q.enqueue(ctx, m)
	}
	// Members of 0.13.0 forward an alarm together with writes. Its disarm would overtake it if it waited with them.
	for _, part := range separateAlarms(m) {
		if err := q.enqueue(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

func (q *loopQueues) enqueue(ctx context.Context, m *raftpb.Message) error {
	if !IsBulk(m) {
		return send(ctx, q.life, q.inbox, m)
	}
	if isLarge(m) {
		if err := send(ctx, q.life, q.large, struct{}{}); err != nil {
			return err
		}
	}
	err := send(ctx, q.life, q.bulk, m)
	if err != nil {
		q.taken(m)
	}
	return err
}

// taken makes room for another large message. It is called when a message has left the queue for bulk data, or could not be queued.
func (q *loopQueues) taken(m *raftpb.Message) {
	if isLarge(m) {
		<-q.large
	}
}

// send queues v. ctx limits only the wait for room: it may have ended while a large message was being checked.
func send[T any](ctx context.Context, life *lifetime, to chan<- T, v T) error {
	select {
	case to <- v:
		return nil
	case <-ctx.Done():
		select {
		case to <- v:
			return nil
		default:
			return ctx.Err()
		}
	case <-life.stopping:
		return life.stopped()
	}
}

// call runs fn on the loop's goroutine and returns when fn has returned. It returns an error if the loop has ended.
func (q *loopQueues) call(fn func(*loop)) error {
	ran := make(chan struct{})
	q.calls.put(func(l *loop) { fn(l); close(ran) })
	select {
	case <-ran:
		return nil
	case <-q.life.loop.done:
		return q.life.stopped()
	}
}

// reportSnapshot tells raft whether the state was delivered to a member.
func (q *loopQueues) reportSnapshot(to uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	q.calls.put(func(l *loop) { l.raft.raw.ReportSnapshot(to, status) })
}
