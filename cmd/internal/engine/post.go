package engine

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// post carries the raft messages between the members. It can hold each message for some time before it sends the message over the network.
// In this time, commands can drop the message or delay it further. Without a delay or a recording, post sends all messages at once.
type post struct {
	recording *recording.Recorder

	mu struct {
		sync.Mutex
		delay  time.Duration
		chosen bool         // delay was set by a command
		last   int          // number of the newest message
		cutOff map[int]bool // members that are cut off
		runs   map[int]bool // members that have started and not ended
		// pending contains the messages that post still holds, sorted by the time at which they are due. inNetwork contains the messages
		// that were sent over the network, but have not arrived yet.
		pending, inNetwork []*parcel
		timer              *time.Timer // calls deliver when the next message is due
		// arrival receives the next message that arrives, except for heartbeats. It is nil if no command waits for a message.
		arrival chan *parcel
	}
}

// parcel is a message under way.
type parcel struct {
	recording.Header
	number   int
	from, to int // numbers of members
	due      time.Time
	pass     func() // sends the message over the network
}

// text describes a message: "message 17 from m1 to m2 (append, entries 12 to 14)".
func (p *parcel) text() string {
	return fmt.Sprintf("message %d from %s to %s (%s)", p.number, nameOf(p.from), nameOf(p.to), p.Header)
}

// spacing is the minimum time between two messages, so that the command "step" can stop time after each of them.
const spacing = 10 * time.Microsecond

func newPost(r *recording.Recorder) *post {
	p := &post{recording: r}
	p.mu.cutOff, p.mu.runs = map[int]bool{}, map[int]bool{}
	return p
}

// overtakes reports whether a message could arrive before an earlier one. That is impossible if both use the same stream. A member has two
// streams to each other member: one for appends and forwarded commands, and one for all other messages.
func (p *parcel) overtakes(earlier *parcel) bool {
	bulk := func(p *parcel) bool { return p.Kind == raftpb.MsgApp || p.Kind == raftpb.MsgProp }
	return p.from != earlier.from || p.to != earlier.to || bulk(p) != bulk(earlier)
}

// sender is the transport of a member. It sends all messages through the post.
type sender struct {
	raftnode.Transport
	post   *post
	member int
}

// Send implements raftnode.Transport.
func (s sender) Send(messages []*raftpb.Message) {
	p := s.post
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.delay == 0 && len(p.mu.pending) == 0 && !p.recording.IsOn() {
		s.Transport.Send(messages)
		return
	}
	for _, m := range messages {
		s.sendLocked(m, func() { s.Transport.Send([]*raftpb.Message{m}) })
	}
}

// SendSnapshot implements raftnode.Transport.
func (s sender) SendSnapshot(m *raftpb.Message, state raftnode.Snapshot) {
	s.post.mu.Lock()
	defer s.post.mu.Unlock()
	s.sendLocked(m, func() { s.Transport.SendSnapshot(m, state) })
}

func (s sender) sendLocked(m *raftpb.Message, pass func()) {
	p := s.post
	p.mu.last++
	next := &parcel{
		Header: recording.HeaderOf(m), number: p.mu.last, from: s.member, to: p.recording.NumberOf(m.GetTo()), pass: pass, due: time.Now().Add(p.mu.delay),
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
	p.recording.Sent(next.number, m, next.due)
	if !next.due.After(time.Now()) {
		p.passLocked(next)
		return
	}
	p.mu.pending = slices.Insert(p.mu.pending, at, next)
	p.setTimerLocked()
}

// passLocked sends a message over the network, unless its sender or receiver is cut off, or its receiver does not run. The network would drop
// such a message silently, and the recording would show it under way forever.
func (p *post) passLocked(m *parcel) {
	if p.mu.cutOff[m.from] || p.mu.cutOff[m.to] || !p.mu.runs[m.to] {
		p.discardLocked(m)
		return
	}
	p.mu.inNetwork = append(p.mu.inNetwork, m)
	m.pass()
}

// discardLocked drops a message because a member is cut off or does not run. A state transfer is sent anyway: its sender waits for the result,
// and the network reports the failure.
func (p *post) discardLocked(m *parcel) {
	p.recording.Lost(m.number)
	if m.Kind == raftpb.MsgSnap {
		m.pass()
	}
}

func (p *post) setTimerLocked() {
	switch {
	case len(p.mu.pending) == 0:
	case p.mu.timer == nil:
		p.mu.timer = time.AfterFunc(time.Until(p.mu.pending[0].due), p.deliver)
	default:
		p.mu.timer.Reset(time.Until(p.mu.pending[0].due))
	}
}

// deliver sends all messages that are due.
func (p *post) deliver() {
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
func (p *post) observe(member int, step raftnode.Event) {
	switch step.Kind {
	case raftnode.Received:
		p.received(member, recording.HeaderOf(step.Message))
		return
	case raftnode.Started:
		p.started(member)
	case raftnode.Ended:
		p.ended(member)
	}
	p.recording.Observe(member, step)
}

// received handles the arrival of a message. Members do not know the numbers of messages, so received looks for the first message with the
// same header. Earlier messages on the same stream can no longer arrive, so they are recorded as lost.
func (p *post) received(member int, h recording.Header) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := slices.IndexFunc(p.mu.inNetwork, func(m *parcel) bool { return m.to == member && m.Header == h }); at >= 0 {
		arrived := p.mu.inNetwork[at]
		p.mu.inNetwork = slices.DeleteFunc(p.mu.inNetwork, func(m *parcel) bool {
			if m.number < arrived.number && !m.overtakes(arrived) {
				p.recording.Lost(m.number)
				return true
			}
			return m == arrived
		})
		p.recording.Received(arrived.number)
		if p.mu.arrival != nil && !h.IsHeartbeat() {
			p.mu.arrival <- arrived
			p.mu.arrival = nil
		}
	}
}

func (p *post) started(member int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.runs[member] = true
}

// ended drops the messages from and to a member that has ended.
func (p *post) ended(member int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.runs[member] = false
	concerns := func(m *parcel) bool { return m.from == member || m.to == member }
	p.mu.inNetwork = slices.DeleteFunc(p.mu.inNetwork, func(m *parcel) bool {
		if concerns(m) {
			p.recording.Lost(m.number)
		}
		return concerns(m)
	})
	p.mu.pending = slices.DeleteFunc(p.mu.pending, func(m *parcel) bool {
		if concerns(m) {
			p.discardLocked(m)
		}
		return concerns(m)
	})
}

// setCut records that a member was cut off from the others or is connected again.
func (p *post) setCut(member int, isCut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cutOff[member] == isCut {
		return
	}
	p.mu.cutOff[member] = isCut
	p.recording.Cut(member, isCut)
}

// heal reconnects all members.
func (p *post) heal() {
	p.mu.Lock()
	away := slices.Sorted(maps.Keys(p.mu.cutOff))
	p.mu.Unlock()
	for _, member := range away {
		p.setCut(member, false)
	}
}

// nextArrival returns a channel that receives the next message that arrives, except for heartbeats.
func (p *post) nextArrival() <-chan *parcel {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.arrival = make(chan *parcel, 1)
	return p.mu.arrival
}

// describe lists the messages under way, without heartbeats.
func (p *post) describe() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := ""
	for _, m := range p.mu.pending {
		if !m.IsHeartbeat() {
			text += "\nunder way: " + m.text()
		}
	}
	return text
}

// shownDelay is the delay of messages while a recording is in progress, unless a command has set another delay.
const shownDelay = 20 * time.Millisecond

// show delays messages, so that a recording can show them on their way.
func (p *post) show() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.chosen {
		p.mu.delay = shownDelay
	}
}

// reset restores the default delay. It is 0, unless the messages are recorded and shown.
func (p *post) reset(shown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.delay, p.mu.chosen = 0, false; shown && p.recording.IsOn() {
		p.mu.delay = shownDelay
	}
}

func (p *post) setDelay(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.delay, p.mu.chosen = delay, true
}

func (p *post) delay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.delay
}

// drop drops a message under way.
func (p *post) drop(number int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	m, err := p.findLocked(number)
	if err != nil {
		return err
	}
	if m.Kind == raftpb.MsgSnap {
		return verbs.Conflict("message %d is a state transfer, which cannot be dropped; cut the member off instead", number)
	}
	p.mu.pending = slices.DeleteFunc(p.mu.pending, func(other *parcel) bool { return other == m })
	p.recording.Lost(m.number)
	return nil
}

// retard makes a message take longer. Later messages on the same stream wait for it.
func (p *post) retard(number int, by time.Duration) error {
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
			p.recording.Delayed(later.number, later.due)
		}
	}
	slices.SortStableFunc(p.mu.pending, func(a, b *parcel) int { return a.due.Compare(b.due) })
	p.setTimerLocked()
	return nil
}

func (p *post) findLocked(number int) (*parcel, error) {
	for _, m := range p.mu.pending {
		if m.number == number {
			return m, nil
		}
	}
	return nil, verbs.Conflict("message %d is not under way", number)
}
