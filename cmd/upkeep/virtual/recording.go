package virtual

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode"
)

const (
	keptEvents = 15_000 // 6 minutes of an idle cluster
	// answeredEvents is the maximum number of events in an answer.
	answeredEvents = 5000
)

// recording contains the latest events of a cluster. It starts when it is read or when virtual time is held for the first time. Until then,
// only the current state of the members is kept. Goroutines inside and outside of the bubble may use it.
type recording struct {
	mu            sync.Mutex
	keep          int // maximum number of events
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

func newRecording() *recording {
	return &recording{keep: keptEvents, stateBefore: newState(), numbers: map[uint64]int{}, members: map[int]bool{}, revision: map[int]int64{}}
}

// observe records an event that a member has reported.
func (r *recording) observe(member int, step raftnode.Event) {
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

func (r *recording) add(e event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(e)
}

func (r *recording) addLocked(e event) {
	if !r.on {
		r.stateBefore.add(e)
		return
	}
	e.at = time.Now()
	describeAll(e.entries)
	r.events = append(r.events, e)
	r.last++
	if len(r.events) > r.keep {
		r.forgetLocked()
	}
}

// forgetLocked replaces the older half of the events with a few events that lead to the same state.
func (r *recording) forgetLocked() {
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

// start starts the recording. It returns false if the recording has already started.
func (r *recording) start() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.on {
		return false
	}
	r.restartLocked()
	return true
}

// restart starts the recording anew, from the current state of the members.
func (r *recording) restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restartLocked()
}

func (r *recording) restartLocked() {
	for _, e := range r.events[len(r.events)-(r.last-r.lastGenerated):] {
		r.stateBefore.add(e)
	}
	r.on, r.begin, r.events = true, time.Now(), r.stateBefore.events()
	for i := range r.events {
		r.events[i].at = r.begin
	}
	r.last += len(r.events)
	r.lastGenerated = r.last
}

// Recording is the part of a cluster's recording that one call of [Cluster.Recording] returns.
type Recording struct {
	// Time is the virtual time since the recording began. All times are in milliseconds.
	Time float64 `json:"time"`
	// Clock is "held", or the speed of virtual time.
	Clock string `json:"clock"`
	// Delay is how long a message between two members is under way.
	Delay float64 `json:"delay"`
	// Election is the election timeout.
	Election float64 `json:"election"`
	// First and Last are the numbers of the oldest and the newest event in the recording.
	First   int              `json:"first"`
	Last    int              `json:"last"`
	Members []recordedMember `json:"members"`
	// Events are the events after the requested one. If some of them were already dropped, Events begins with events that restore the state
	// of all members.
	Events []map[string]any `json:"events"`
}

type recordedMember struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
}

var errEnded = errors.New("the cluster has stopped")

// Recording returns the next events after the one with the given number. It starts the recording if necessary.
func (c *Cluster) Recording(ctx context.Context, after int) (*Recording, error) {
	var recorded *Recording
	var encode func()
	done := make(chan struct{})
	if !c.bubble.do(func() {
		recorded, encode = c.recorded(after, answeredEvents)
		close(done)
	}) {
		return nil, errEnded
	}
	select {
	case <-done:
		encode()
		return recorded, nil
	case <-c.bubble.ended:
		return nil, errEnded
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// forgetMembers removes members from the list of current members: those for which the function remove returns true.
func (r *recording) forgetMembers(remove func(number int) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.members, func(number int, _ bool) bool { return remove(number) })
}

// numberOf returns the number of the member with the given ID, or 0.
func (r *recording) numberOf(id uint64) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.numbers[id]
}

func (r *recording) isOn() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.on
}

// record starts the recording if it has not started yet.
func (c *Cluster) record() {
	if c.recording.start() {
		c.post.show()
	}
}

// recorded returns the recording without its events, and a function that adds at most limit of them. The driver must not call that function,
// because it takes too long.
func (c *Cluster) recorded(after, limit int) (out *Recording, encode func()) {
	r, clock := c.recording, strconv.FormatFloat(c.bubble.clock.speed, 'g', -1, 64)
	if c.bubble.held.Load() {
		clock = "held"
	}
	c.record()
	delay := c.post.delay()
	r.mu.Lock()
	defer r.mu.Unlock()
	first := r.last - len(r.events) + 1
	if after < r.lastGenerated {
		after = first - 1
	}
	events := r.events[min(after-first+1, len(r.events)):]
	events = slices.Clone(events[:min(limit, len(events))])
	numbers, begin := maps.Clone(r.numbers), r.begin
	out = &Recording{
		Time: milliseconds(time.Since(r.begin)), Clock: clock, Delay: milliseconds(delay),
		Election: milliseconds(time.Duration(c.election.Load())), First: first, Last: r.last,
		Members: []recordedMember{}, Events: make([]map[string]any, len(events)),
	}
	for _, number := range slices.Sorted(maps.Keys(r.members)) {
		out.Members = append(out.Members, recordedMember{number, nameOf(number)})
	}
	return out, func() {
		for i, e := range events {
			out.Events[i] = e.fields(after+1+i, begin, numbers)
		}
	}
}
