package fleet_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/config"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// recorded is an event, decoded from the JSON that the console receives.
type recorded struct {
	N                                       int
	At                                      float64
	Kind                                    string
	Member, Message, From, To, Vote, Leader int
	First, Index, Term, Commit              uint64
	Entries                                 json.RawMessage
	Revisions                               map[uint64]int64
	Role, Type, ID, Text                    string
	Snapshot                                struct{ Index, Term uint64 }
}

type recordedEntry struct {
	Index, Term uint64
	Kind, Text  string
	IDs         []string
}

// player reconstructs the state of the members from the recorded events, as the console does in the browser.
type player struct {
	t        *testing.T
	last     int
	part     *engine.Recording // the last part that was read
	all      []recorded
	members  map[int]*played
	underWay map[int]recorded
}

type played struct {
	running, away                    bool
	first                            uint64
	log                              []recordedEntry
	synced, committed, applied, save uint64
	revisions                        map[uint64]int64
	role                             recorded
}

func newPlayer(t *testing.T) *player {
	return &player{t: t, members: map[int]*played{}, underWay: map[int]recorded{}}
}

// read gets the events that were recorded since the last call, and applies them to the state.
func (p *player) read(c *engine.Cluster) {
	p.t.Helper()
	for {
		part, err := c.Recording(p.t.Context(), p.last)
		if err != nil {
			p.t.Fatal(err)
		}
		text, err := json.Marshal(part.Events)
		if err != nil {
			p.t.Fatal(err)
		}
		var events []recorded
		if err := json.Unmarshal(text, &events); err != nil {
			p.t.Fatal(err)
		}
		if p.part = part; len(events) == 0 {
			return
		}
		if events[0].N != p.last+1 {
			*p = *newPlayer(p.t)
			p.last = events[0].N - 1
		}
		for _, e := range events {
			p.play(e)
		}
		p.all = append(p.all, events...)
	}
}

func (p *player) play(e recorded) {
	p.t.Helper()
	if e.N != p.last+1 {
		p.t.Fatalf("event %d follows %d", e.N, p.last)
	}
	p.last = e.N
	m := p.members[e.Member]
	if m == nil && e.Member != 0 {
		m = &played{}
		p.members[e.Member] = m
	}
	var entries []recordedEntry
	if e.Kind == "log" || e.Kind == "append" {
		if err := json.Unmarshal(e.Entries, &entries); err != nil {
			p.t.Fatal(err)
		}
	}
	switch e.Kind {
	case "start":
		*m = played{running: true, away: m.away}
	case "end":
		m.running = false
	case "log":
		m.first, m.log, m.revisions = e.First, entries, map[uint64]int64{}
	case "append":
		if at := entries[0].Index; at < m.first || at > m.first+uint64(len(m.log)) {
			p.t.Errorf("event %d: entry %d does not follow the log of member %d, which has the entries from %d to %d", e.N, at, e.Member, m.first, m.first+uint64(len(m.log))-1)
		}
		m.log = append(m.log[:entries[0].Index-m.first], entries...)
	case "sync":
		m.synced = e.Index
	case "commit":
		m.committed = e.Index
	case "apply":
		if m.applied = e.Index; m.applied > m.committed {
			p.t.Errorf("event %d: member %d has applied entry %d, but only %d is committed", e.N, e.Member, m.applied, m.committed)
		}
		for index, revision := range e.Revisions {
			m.revisions[index] = revision
		}
	case "save":
		m.save = e.Index
	case "role":
		m.role = e
	case "cut", "join":
		m.away = e.Kind == "cut"
	case "send":
		if e.From == 0 || e.To == 0 || e.Type == "" {
			p.t.Errorf("event %d: an unknown message %+v", e.N, e)
		}
		p.underWay[e.Message] = e
	case "receive", "drop":
		if _, ok := p.underWay[e.Message]; !ok {
			p.t.Errorf("event %d: message %d is not under way", e.N, e.Message)
		}
		delete(p.underWay, e.Message)
	}
}

// check compares the state that results from the events with the state that the members report.
func (p *player) check(c *engine.Cluster) {
	p.t.Helper()
	for _, m := range Status(p.t, c).Members {
		if m.State != "serving" {
			continue
		}
		number := m.Number
		inspect := inspectpb.NewInspectClient(ConnectTo(p.t, c, number).ActiveConnection())
		var played *played
		var response *inspectpb.LogResponse
		var got, want []uint64
		for range 30 { // the member may still be catching up, and commits its database later
			var err error
			if response, err = inspect.Log(Request(p.t), &inspectpb.LogRequest{Limit: 1000}); err != nil {
				p.t.Fatal(err)
			}
			p.read(c)
			played = p.members[number]
			got = []uint64{played.first + uint64(len(played.log)) - 1, played.synced, played.committed, played.applied, played.save}
			want = []uint64{response.LastIndex, response.LastIndex, response.Committed, response.Applied, response.Durable}
			if slices.Equal(got, want) {
				break
			}
			Do(p.t, c, "advance 1s")
		}
		if !slices.Equal(got, want) {
			p.t.Errorf("member %d: last, synced, committed, applied, saved: recorded %d, want %d", number, got, want)
		}
		shown := map[uint64]*inspectpb.LogEntry{}
		for _, e := range response.Entries {
			shown[e.Index] = e
		}
		compared := 0
		for _, e := range played.log {
			real := shown[e.Index]
			if real == nil {
				continue
			}
			compared++
			if real.Term != e.Term || real.Kind != e.Kind {
				p.t.Errorf("member %d, entry %d: recorded term %d, %s; want term %d, %s", number, e.Index, e.Term, e.Kind, real.Term, real.Kind)
			}
			for _, command := range real.Commands {
				if recorded := played.revisions[e.Index]; command.Known && command.Revision != 0 && recorded != 0 && recorded < command.Revision {
					p.t.Errorf("member %d, entry %d: recorded revision %d, want %d", number, e.Index, recorded, command.Revision)
				}
			}
		}
		if compared == 0 && len(played.log) > 0 {
			p.t.Errorf("member %d: the recorded log has none of the entries that the member shows", number)
		}
	}
}

// TestRecordingIsTrue lets members fail at random, and checks that the recorded events lead to the real state of the members.
func TestRecordingIsTrue(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c, client := Start(t, func(s *engine.Settings) {
		Frozen(s) // so that elections and timeouts take no real time
		s.Configure = func(cfg *config.Config) {
			cfg.SnapshotCount, cfg.SnapshotCatchUpEntries, cfg.Upkeep.KeepLogBytes = 10, 5, -1 // so that state transfers are frequent
		}
	})
	Put(t, client, "before")
	p := newPlayer(t)
	rng := rand.New(rand.NewPCG(1, 1))
	for round := range 25 {
		member := rng.IntN(3) + 1
		faults := [][2]string{{"kill %d", "start %d"}, {"stop %d", "start %d"}, {"cut %d", "join %d"}, {"pause %d", "resume %d"}}
		fault := faults[rng.IntN(len(faults))]
		Do(t, c, fmt.Sprintf(fault[0], member))
		Do(t, c, "advance until=leader")
		client := ConnectTo(t, c, member%3+1)
		for i := range rng.IntN(40) {
			Put(t, client, fmt.Sprint(round, i))
		}
		Do(t, c, fmt.Sprintf(fault[1], member))
		Do(t, c, "advance until=leader")
		p.check(c)
	}
	kinds := map[string]int{}
	for _, e := range p.all {
		kinds[strings.TrimSpace(e.Kind+" "+e.Type)]++
	}
	t.Log(kinds)
	for _, kind := range []string{"start", "end", "log", "append", "sync", "commit", "apply", "save", "role", "propose", "cut", "join", "receive", "drop", "send vote", "send state"} {
		if kinds[kind] == 0 {
			t.Errorf("nothing of the kind %q has happened", kind)
		}
	}
}

// TestForgottenEvents records more events than the recording can keep. A page that is opened afterwards must show the same state as a page
// that has received all events.
func TestForgottenEvents(t *testing.T) {
	c, _ := Start(t, Frozen)
	c.Parts().Messages.Recorder.Keep = 2000
	seesAll := newPlayer(t)
	seesAll.read(c)
	const extra = 9 // a member that exists only in the recording
	step := func(e raftnode.Event) { c.Parts().Messages.Recorder.Observe(extra, e) }
	step(raftnode.Event{Kind: raftnode.Started, Node: extra})
	step(raftnode.Event{Kind: raftnode.Replaced})
	rng := rand.New(rand.NewPCG(1, 1))
	last, applied := uint64(0), uint64(0)
	for i := range 5000 {
		if last > applied && rng.IntN(10) == 0 { // as if a new leader had replaced entries
			last = applied + rng.Uint64N(last-applied)
		}
		last++
		step(raftnode.Event{Kind: raftnode.Appended, Entries: []*raftpb.Entry{{Index: new(last), Term: new(uint64(i))}}})
		if rng.IntN(3) == 0 {
			applied += rng.Uint64N(last - applied + 1)
			step(raftnode.Event{Kind: raftnode.Committed, Index: applied})
			step(raftnode.Event{Kind: raftnode.Applied, Index: applied, Revision: int64(applied)})
		}
		if i%500 == 0 {
			seesAll.read(c)
		}
	}
	seesAll.read(c)
	opened := newPlayer(t)
	opened.read(c)
	if opened.all[0].N == 1 || opened.last != seesAll.last {
		t.Fatalf("the events %d to %d are kept, and the last one is %d", opened.all[0].N, opened.last, seesAll.last)
	}
	for number, want := range seesAll.members {
		got := opened.members[number]
		if skip := got.first - want.first; skip > 0 { // old entries are left out
			want.log, want.first = want.log[skip:], got.first
		}
		maps.DeleteFunc(want.revisions, func(index uint64, _ int64) bool { return index < want.first })
		want.role, got.role = want.role.standing(), got.role.standing()
		if !reflect.DeepEqual(got, want) {
			t.Errorf("member %d: %+v\nwant %+v", number, got, want)
		}
	}
}

func (e recorded) standing() recorded {
	return recorded{Role: e.Role, Term: e.Term, Vote: e.Vote, Leader: e.Leader}
}
