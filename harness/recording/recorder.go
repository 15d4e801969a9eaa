// Package recording records the steps of raft on the members of a cluster, and the messages between them, in the form that the console plays.
package recording

import (
	"maps"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode"
)

const keptEvents = 15_000 // 6 minutes of an idle cluster

// Recorder contains the latest events of a cluster. Until it is started, it keeps only the current state of the members. Goroutines inside and
// outside of a bubble may use it.
type Recorder struct {
	// Keep is the maximum number of events, and Now the clock. Both may be changed before the recording starts.
	Keep int
	Now  func() time.Time

	mu            sync.Mutex
	on            bool
	begin         time.Time
	stateBefore   state // the state of the members before the recorded events
	events        []event
	last          int            // number of the newest event
	lastGenerated int            // the events up to this number only restore stateBefore; later ones have really happened
	numbers       map[uint64]int // numbers of all members by ID, including removed ones
	members       map[int]bool   // numbers of the current members
	revision      map[int]int64  // latest revision of each member; 0 if unknown
}

// New returns a recorder that has not started.
func New() *Recorder {
	return &Recorder{
		Keep: keptEvents, Now: time.Now, stateBefore: newState(), numbers: map[uint64]int{}, members: map[int]bool{}, revision: map[int]int64{},
	}
}

// Observe records an event that a member has reported.
func (r *Recorder) Observe(member int, step raftnode.Event) {
	e := event{Event: step, member: member, entries: entriesOf(step.Entries)}
	e.Entries, e.Message, e.Revision = nil, nil, 0
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e.Kind {
	case raftnode.Trimmed, raftnode.Released, raftnode.Needed, raftnode.Feeding, raftnode.Sending, raftnode.Published,
		raftnode.Plain, raftnode.Held, raftnode.Rebuilt, raftnode.Reapplied:
		return // not shown in a recording
	case raftnode.Started:
		r.numbers[e.Node], r.members[member] = member, true
	case raftnode.Replaced:
		r.revision[member] = 0
	case raftnode.Applied:
		if before := r.revision[member]; before != 0 && before != step.Revision {
			e.revisions = map[uint64]int64{step.Index: step.Revision}
		}
		r.revision[member] = step.Revision
	}
	r.addLocked(e)
}

// Sent records that a message is under way, and when it will arrive. The caller numbers the messages.
func (r *Recorder) Sent(number int, m *raftpb.Message, due time.Time) {
	e := event{Event: raftnode.Event{Kind: sent}, message: number, header: HeaderOf(m), due: due}
	if m.GetType() == raftpb.MsgProp {
		e.entries = entriesOf(m.Entries) // the commands are in no log yet
	}
	r.add(e)
}

// Delayed records that a message arrives later.
func (r *Recorder) Delayed(number int, due time.Time) {
	r.add(event{Event: raftnode.Event{Kind: delayed}, message: number, due: due})
}

// Received records that a message has arrived.
func (r *Recorder) Received(number int) {
	r.add(event{Event: raftnode.Event{Kind: raftnode.Received}, message: number})
}

// Lost records that a message will not arrive.
func (r *Recorder) Lost(number int) { r.add(event{Event: raftnode.Event{Kind: lost}, message: number}) }

// Cut records that a member was cut off from the others, or is connected again.
func (r *Recorder) Cut(member int, isCut bool) {
	kind := joined
	if isCut {
		kind = cut
	}
	r.add(event{Event: raftnode.Event{Kind: kind}, member: member})
}

func (r *Recorder) add(e event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(e)
}

func (r *Recorder) addLocked(e event) {
	if !r.on {
		r.stateBefore.add(e)
		return
	}
	e.at = r.Now()
	describeAll(e.entries)
	r.events = append(r.events, e)
	r.last++
	if len(r.events) > r.Keep {
		r.forgetLocked()
	}
}

// forgetLocked replaces the older half of the events with a few events that lead to the same state.
func (r *Recorder) forgetLocked() {
	half := len(r.events) / 2
	for _, e := range r.events[:half] {
		r.stateBefore.add(e)
	}
	state := r.stateBefore.events()
	for i := range state {
		state[i].at = r.events[half].at
	}
	r.lastGenerated = r.last - len(r.events[half:])
	r.events = append(state, r.events[half:]...)
}

// Start starts the recording. It returns false if the recording has already started.
func (r *Recorder) Start() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.on {
		return false
	}
	r.restartLocked()
	return true
}

// Restart starts the recording anew, from the current state of the members.
func (r *Recorder) Restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restartLocked()
}

func (r *Recorder) restartLocked() {
	for _, e := range r.events[len(r.events)-(r.last-r.lastGenerated):] {
		r.stateBefore.add(e)
	}
	r.on, r.begin, r.events = true, r.Now(), r.stateBefore.events()
	for i := range r.events {
		r.events[i].at = r.begin
	}
	r.last += len(r.events)
	r.lastGenerated = r.last
}

// ForgetMembers removes members from the list of current members: those for which the function remove returns true.
func (r *Recorder) ForgetMembers(remove func(number int) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.members, func(number int, _ bool) bool { return remove(number) })
}

// NumberOf returns the number of the member with the given ID, or 0.
func (r *Recorder) NumberOf(id uint64) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.numbers[id]
}

// IsOn reports whether the recording has started.
func (r *Recorder) IsOn() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.on
}

// Excerpt is a part of a recording.
type Excerpt struct {
	Time        time.Duration // since the recording began
	First, Last int           // the numbers of the oldest and the newest event in the whole recording
	Members     []int
	// Events returns the events as they appear in JSON. This takes a while.
	Events func() []map[string]any
}

// After returns at most limit events that follow the one with the given number. If some of them were already dropped, the excerpt begins with
// events that restore the state of all members.
func (r *Recorder) After(after, limit int) Excerpt {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := r.last - len(r.events) + 1
	if after < r.lastGenerated {
		after = first - 1
	}
	events := r.events[min(after-first+1, len(r.events)):]
	events = slices.Clone(events[:min(limit, len(events))])
	numbers, begin := maps.Clone(r.numbers), r.begin
	encode := func() []map[string]any {
		encoded := make([]map[string]any, len(events))
		for i, e := range events {
			encoded[i] = e.fields(after+1+i, begin, numbers)
		}
		return encoded
	}
	return Excerpt{Time: r.Now().Sub(begin), First: first, Last: r.last, Members: slices.Sorted(maps.Keys(r.members)), Events: encode}
}
