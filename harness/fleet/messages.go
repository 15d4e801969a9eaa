package fleet

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/harness/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// Messages carries the raft messages between the members. It can hold each message for some time before it sends the
// message over the network. In this time, commands can drop the message or delay it further. Without a delay or a
// recording, Messages sends all messages at once.
type Messages struct {
	Recorder *recording.Recorder

	mu struct {
		sync.Mutex
		delay  time.Duration
		chosen bool         // delay was set by a command
		last   int          // number of the newest message
		cutOff map[int]bool // members that are cut off
		runs   map[int]bool // members that have started and not ended
		// pending contains the messages that Messages still holds, sorted by the time at which they are due. inNetwork
		// contains the messages that were sent over the network, but have not arrived yet.
		pending, inNetwork []*Message
		timer              *time.Timer // calls deliver when the next message is due
		// arrival receives the next message that arrives, except for heartbeats. It is nil if no command waits for a
		// message.
		arrival chan *Message
	}
}

// Message is a message under way.
type Message struct {
	recording.Header
	number   int
	from, to int // numbers of members
	due      time.Time
	pass     func() // sends the message over the network
}

// String describes a message: "message 17 from m1 to m2 (append, entries 12 to 14)".
func (p *Message) String() string {
	return fmt.Sprintf("message %d from %s to %s (%s)", p.number, NameOf(p.from), NameOf(p.to), p.Header)
}

// spacing is the minimum time between two messages, so that the command "step" can stop time after each of them.
const spacing = 10 * time.Microsecond

// NewMessages returns a carrier that does not delay messages.
func NewMessages(r *recording.Recorder) *Messages {
	p := &Messages{Recorder: r}
	p.mu.cutOff, p.mu.runs = map[int]bool{}, map[int]bool{}
	return p
}

// overtakes reports whether a message could arrive before an earlier one. That is impossible if both use the same
// stream. A member has two streams to each other member: one for appends and forwarded commands, and one for all other
// messages.
func (p *Message) overtakes(earlier *Message) bool {
	bulk := func(p *Message) bool { return p.Kind == raftpb.MsgApp || p.Kind == raftpb.MsgProp }
	return p.from != earlier.from || p.to != earlier.to || bulk(p) != bulk(earlier)
}

// sender is the transport of a member. It sends all messages through Messages.
type sender struct {
	raftnode.Transport
	via    *Messages
	member int
}

// Send implements raftnode.Transport.
func (s sender) Send(messages []*raftpb.Message) {
	p := s.via
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.delay == 0 && len(p.mu.pending) == 0 && !p.Recorder.IsOn() {
		s.Transport.Send(messages)
		return
	}
	for _, m := range messages {
		s.sendLocked(m, func() { s.Transport.Send([]*raftpb.Message{m}) })
	}
}

// SendSnapshot implements raftnode.Transport.
func (s sender) SendSnapshot(m *raftpb.Message, state raftnode.Snapshot) {
	s.via.mu.Lock()
	defer s.via.mu.Unlock()
	s.sendLocked(m, func() { s.Transport.SendSnapshot(m, state) })
}

func (s sender) sendLocked(m *raftpb.Message, pass func()) {
	p := s.via
	p.mu.last++
	next := &Message{
		Header: recording.HeaderOf(m), number: p.mu.last, from: s.member, to: p.Recorder.NumberOf(m.GetTo()),
		pass: pass, due: time.Now().Add(p.mu.delay),
	}
	at := 0
	for i, earlier := range p.mu.pending {
		apart := earlier.due.Sub(next.due)
		if apart.Abs() < spacing || apart > 0 && !next.overtakes(earlier) {
			next.due = earlier.due.Add(spacing)
		}
		if !earlier.due.After(next.due) {
			at = i + 1
		}
	}
	p.Recorder.Sent(next.number, m, next.due)
	if !next.due.After(time.Now()) {
		p.passLocked(next)
		return
	}
	p.mu.pending = slices.Insert(p.mu.pending, at, next)
	p.setTimerLocked()
}

// passLocked sends a message over the network, unless its sender or receiver is cut off, or its receiver does not run.
// The network would drop such a message silently, and the recording would show it under way forever.
func (p *Messages) passLocked(m *Message) {
	if p.mu.cutOff[m.from] || p.mu.cutOff[m.to] || !p.mu.runs[m.to] {
		p.discardLocked(m)
		return
	}
	p.mu.inNetwork = append(p.mu.inNetwork, m)
	m.pass()
}

// discardLocked drops a message because a member is cut off or does not run. A state transfer is sent anyway: its
// sender waits for the result, and the network reports the failure.
func (p *Messages) discardLocked(m *Message) {
	p.Recorder.Lost(m.number)
	if m.Kind == raftpb.MsgSnap {
		m.pass()
	}
}

func (p *Messages) setTimerLocked() {
	switch {
	case len(p.mu.pending) == 0:
	case p.mu.timer == nil:
		p.mu.timer = time.AfterFunc(time.Until(p.mu.pending[0].due), p.deliver)
	default:
		p.mu.timer.Reset(time.Until(p.mu.pending[0].due))
	}
}

// deliver sends all messages that are due.
func (p *Messages) deliver() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.mu.pending) > 0 && !p.mu.pending[0].due.After(time.Now()) {
		m := p.mu.pending[0]
		p.mu.pending = p.mu.pending[1:]
		p.passLocked(m)
	}
	p.setTimerLocked()
}

// observe handles an event that a member has reported.
func (p *Messages) observe(member int, step raftnode.Event) {
	switch step.Kind {
	case raftnode.Received:
		p.received(member, recording.HeaderOf(step.Message))
		return
	case raftnode.Started:
		p.started(member)
	case raftnode.Ended:
		p.ended(member)
	}
	p.Recorder.Observe(member, step)
}

// received handles the arrival of a message. Members do not know the numbers of messages, so received looks for the
// first message with the same header. Earlier messages on the same stream can no longer arrive, so they are recorded as
// lost.
func (p *Messages) received(member int, h recording.Header) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.IndexFunc(p.mu.inNetwork, func(m *Message) bool { return m.to == member && m.Header == h })
	if at >= 0 {
		arrived := p.mu.inNetwork[at]
		p.mu.inNetwork = slices.DeleteFunc(p.mu.inNetwork, func(m *Message) bool {
			if m.number < arrived.number && !m.overtakes(arrived) {
				p.Recorder.Lost(m.number)
				return true
			}
			return m == arrived
		})
		p.Recorder.Received(arrived.number)
		if p.mu.arrival != nil && !h.IsHeartbeat() {
			p.mu.arrival <- arrived
			p.mu.arrival = nil
		}
	}
}

func (p *Messages) started(member int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.runs[member] = true
}

// ended drops the messages from and to a member that has ended.
func (p *Messages) ended(member int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.runs[member] = false
	concerns := func(m *Message) bool { return m.from == member || m.to == member }
	p.mu.inNetwork = slices.DeleteFunc(p.mu.inNetwork, func(m *Message) bool {
		if concerns(m) {
			p.Recorder.Lost(m.number)
		}
		return concerns(m)
	})
	p.mu.pending = slices.DeleteFunc(p.mu.pending, func(m *Message) bool {
		if concerns(m) {
			p.discardLocked(m)
		}
		return concerns(m)
	})
}

// setCut records that a member was cut off from the others or is connected again.
func (p *Messages) setCut(member int, isCut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cutOff[member] == isCut {
		return
	}
	p.mu.cutOff[member] = isCut
	p.Recorder.Cut(member, isCut)
}

// NextArrival returns a channel that receives the next message that arrives, except for heartbeats.
func (p *Messages) NextArrival() <-chan *Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.arrival = make(chan *Message, 1)
	return p.mu.arrival
}

// Describe lists the messages under way, without heartbeats.
func (p *Messages) Describe() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := ""
	for _, m := range p.mu.pending {
		if !m.IsHeartbeat() {
			text += "\nunder way: " + m.String()
		}
	}
	return text
}

// shownDelay is the delay of messages while a recording is in progress, unless a command has set another delay.
const shownDelay = 20 * time.Millisecond

// Show delays messages, so that a recording can show them on their way.
func (p *Messages) Show() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.chosen {
		p.mu.delay = shownDelay
	}
}

// Reset restores the default delay. It is 0, unless the messages are recorded and shown.
func (p *Messages) Reset(shown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.delay, p.mu.chosen = 0, false; shown && p.Recorder.IsOn() {
		p.mu.delay = shownDelay
	}
}

// SetDelay sets how long each message is under way.
func (p *Messages) SetDelay(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.delay, p.mu.chosen = delay, true
}

// Delay returns how long each message is under way.
func (p *Messages) Delay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.delay
}

// Drop drops a message under way.
func (p *Messages) Drop(number int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	m, err := p.findLocked(number)
	if err != nil {
		return err
	}
	if m.Kind == raftpb.MsgSnap {
		return fmt.Errorf("message %d is a state transfer, which cannot be dropped; cut the member off instead", number)
	}
	p.mu.pending = slices.DeleteFunc(p.mu.pending, func(other *Message) bool { return other == m })
	p.Recorder.Lost(m.number)
	return nil
}

// Postpone makes a message take longer. Later messages on the same stream wait for it.
func (p *Messages) Postpone(number int, by time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	m, err := p.findLocked(number)
	if err != nil {
		return err
	}
	due := m.due.Add(by)
	for _, later := range slices.Clone(p.mu.pending) {
		if later == m || later.number > m.number && !later.overtakes(m) && !later.due.After(due) {
			later.due = due
			due = due.Add(spacing)
			p.Recorder.Delayed(later.number, later.due)
		}
	}
	slices.SortStableFunc(p.mu.pending, func(a, b *Message) int { return a.due.Compare(b.due) })
	p.setTimerLocked()
	return nil
}

func (p *Messages) findLocked(number int) (*Message, error) {
	for _, m := range p.mu.pending {
		if m.number == number {
			return m, nil
		}
	}
	return nil, fmt.Errorf("message %d is not under way", number)
}
