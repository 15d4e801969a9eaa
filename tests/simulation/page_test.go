package simulation

import (
	"encoding/json"
	"os"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/harness/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/api/console"
)

// page collects the events of a run, and saves them as a page on which the console plays them.
type page struct {
	path, title string
	election    time.Duration
	events      []pageEvent
}

type pageEvent struct {
	raftnode.Event
	at     time.Time
	member string // empty for a message that was sent
}

func (p *page) observe(name string, e raftnode.Event) {
	e.Entries = slices.Clone(e.Entries) // the log reuses its slice
	p.events = append(p.events, pageEvent{e, time.Now(), name})
}

func (p *page) sent(m *raftpb.Message) {
	p.events = append(p.events, pageEvent{Event: raftnode.Event{Message: m}, at: time.Now()})
}

// arrivals returns the position of the event in which a message arrives, by the position of the event in which it was sent. Of several equal
// messages, the latest one is assumed to arrive.
func (p *page) arrivals() map[int]int {
	arrivals, underWay := map[int]int{}, map[recording.Header][]int{}
	for i, e := range p.events {
		header := recording.Header{}
		if e.member == "" || e.Kind == raftnode.Received {
			header = recording.HeaderOf(e.Message)
		}
		switch sent := underWay[header]; {
		case e.member == "":
			underWay[header] = append(sent, i)
		case e.Kind == raftnode.Received && len(sent) > 0:
			arrivals[sent[len(sent)-1]], underWay[header] = i, sent[:len(sent)-1]
		}
	}
	return arrivals
}

// names returns the names of the members. Their numbers on the page are their positions, counted from 1.
func (p *page) names() (names []string) {
	for _, e := range p.events {
		if e.member != "" && !slices.Contains(names, e.member) {
			names = append(names, e.member)
		}
	}
	slices.Sort(names)
	return names
}

// keptEvents is the number of events that the console keeps. The page of a longer run begins later.
const keptEvents = 100_000

func (p *page) save() error {
	if len(p.events) == 0 {
		return nil
	}
	now := p.events[0].at
	r := recording.New()
	r.Keep, r.Now = keptEvents, func() time.Time { return now }
	r.Start()
	arrivals, messages, names := p.arrivals(), map[int]int{}, p.names()
	for i, e := range p.events {
		now = e.at
		switch arrival, arrives := arrivals[i]; {
		case arrives:
			messages[arrival] = i
			r.Sent(i, e.Message, p.events[arrival].at)
		case e.member == "":
			r.Sent(i, e.Message, now)
			r.Lost(i)
		case e.Kind != raftnode.Received:
			r.Observe(slices.Index(names, e.member)+1, e.Event)
		case messages[i] != 0:
			r.Received(messages[i])
		}
	}
	var members []map[string]any
	for i, name := range names {
		members = append(members, map[string]any{"number": i + 1, "name": name})
	}
	all := r.After(0, r.Keep)
	data, err := json.Marshal(map[string]any{"recording": map[string]any{
		"note": p.title, "clock": "held", "time": recording.Milliseconds(all.Time), "delay": 0, "election": recording.Milliseconds(p.election),
		"first": all.First, "last": all.Last, "members": members, "events": all.Events(),
	}})
	if err != nil {
		return err
	}
	return os.WriteFile(p.path, console.Standalone("replication/saved.js", p.title, data), 0o644)
}
