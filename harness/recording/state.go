package recording

import (
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/raftnode"
)

// state summarizes the events that a recording does not contain, because they were dropped or happened before it started. The recording
// begins with events that lead to this state.
type state struct {
	members  map[int]*memberState
	underWay map[int]event // sent messages that have not arrived
}

type memberState struct {
	id              uint64
	running, cutOff bool
	// base and baseTerm are the index and the term of the entry before the first one in log.
	base, baseTerm                    uint64
	log                               []entry
	grown                             int64 // approximate size of the log in bytes
	synced, committed, applied, saved uint64
	revisions                         map[uint64]int64 // maps the index of an entry to the revision that the entry created
	standing                          raftnode.Standing
}

func newState() state { return state{map[int]*memberState{}, map[int]event{}} }

func (s *state) member(number int) *memberState {
	m := s.members[number]
	if m == nil {
		m = &memberState{}
		s.members[number] = m
	}
	return m
}

// add applies an event to the state.
func (s *state) add(e event) {
	switch e.Kind {
	case sent:
		s.underWay[e.message] = e
		return
	case delayed:
		message := s.underWay[e.message]
		message.due = e.due
		s.underWay[e.message] = message
		return
	case raftnode.Received, lost:
		delete(s.underWay, e.message)
		return
	}
	m := s.member(e.member)
	switch e.Kind {
	case raftnode.Started:
		*m = memberState{id: e.Node, running: true, cutOff: m.cutOff}
	case raftnode.Ended:
		m.running = false
	case cut, joined:
		m.cutOff = e.Kind == cut
	case raftnode.Replaced:
		m.base, m.baseTerm, m.log, m.revisions = e.Index, e.Term, nil, map[uint64]int64{}
		m.append(e.entries)
	case raftnode.Appended:
		m.log = m.log[:e.entries[0].Index-m.base-1]
		m.append(e.entries)
	case raftnode.Synced:
		m.synced = e.Index
	case raftnode.Committed:
		m.committed = e.Index
	case raftnode.Applied:
		m.applied = e.Index
		maps.Copy(m.revisions, e.revisions)
	case raftnode.Saved:
		m.saved = e.Index
	case raftnode.Stood:
		m.standing = e.Standing
	}
}

// When the log of a member has reached twice one of these limits, old entries are dropped until the log is within both limits. Entries that
// the member has not applied yet are never dropped.
const (
	keptEntries  = 250
	keptLogBytes = 1 << 20
)

// append adds entries to the log. If the log gets too long, append drops the oldest entries.
func (m *memberState) append(entries []entry) {
	m.log = append(m.log, entries...)
	m.grown += bytesOf(entries)
	if len(m.log) <= 2*keptEntries && m.grown <= 2*keptLogBytes {
		return
	}
	drop := len(m.log)
	for m.grown = 0; drop > 0 && len(m.log)-drop < keptEntries && m.grown < keptLogBytes; drop-- {
		m.grown += bytesOf(m.log[drop-1 : drop])
	}
	drop = min(drop, int(max(m.applied, m.base)-m.base))
	if drop == 0 {
		return
	}
	m.base, m.baseTerm = m.log[drop-1].Index, m.log[drop-1].Term
	m.log = slices.Clone(m.log[drop:])
	maps.DeleteFunc(m.revisions, func(index uint64, _ int64) bool { return index <= m.base })
}

func bytesOf(entries []entry) (bytes int64) {
	for _, e := range entries {
		bytes += e.Bytes
	}
	return bytes
}

// events returns events that lead to the state.
func (s *state) events() (out []event) {
	for _, number := range slices.Sorted(maps.Keys(s.members)) {
		m := s.members[number]
		add := func(e event) {
			e.member = number
			out = append(out, e)
		}
		step := func(e raftnode.Event) { add(event{Event: e}) }
		step(raftnode.Event{Kind: raftnode.Started, Node: m.id})
		describeAll(m.log)
		add(event{Event: raftnode.Event{Kind: raftnode.Replaced, Index: m.base, Term: m.baseTerm}, entries: slices.Clone(m.log)})
		step(raftnode.Event{Kind: raftnode.Synced, Index: m.synced})
		step(raftnode.Event{Kind: raftnode.Stood, Standing: m.standing})
		step(raftnode.Event{Kind: raftnode.Committed, Index: m.committed})
		add(event{Event: raftnode.Event{Kind: raftnode.Applied, Index: m.applied}, revisions: maps.Clone(m.revisions)})
		step(raftnode.Event{Kind: raftnode.Saved, Index: m.saved})
		if m.cutOff {
			step(raftnode.Event{Kind: cut})
		}
		if !m.running {
			step(raftnode.Event{Kind: raftnode.Ended})
		}
	}
	for _, message := range slices.Sorted(maps.Keys(s.underWay)) {
		e := s.underWay[message]
		e.Kind = sent
		out = append(out, e)
	}
	return out
}
