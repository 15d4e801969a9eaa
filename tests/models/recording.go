package models

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Recorder records the steps and messages of the members of a cluster, from their first start on. Its methods may be called by several
// goroutines.
type Recorder struct {
	// Endless is true for recordings that may be too large for the models. Only the first part of such a recording is replayed. If Endless
	// is false, a recording that is too large fails the test.
	Endless bool

	mu      sync.Mutex
	events  []event
	members map[uint64]*member // by ID
	stopped bool
}

// lastTerm and lastIndex are the limits of the models for terms and for the length of the log.
const lastTerm, lastIndex = 7, 60

// member is the state of a member, as far as the recorder needs it.
type member struct {
	number   uint64 // number in the models: members are numbered from 1, in the order of their first events
	starting bool   // the member has started, but has not reported its log yet
	resuming bool   // the member has reported its log, but not its database yet
	term     uint64
	leads    bool
	needed   uint64            // the newest index in the heartbeats that it has received
	terms    map[uint64]uint64 // the terms of the entries in its log
}

// kind is the kind of an event. The models use the same names.
type kind string

const (
	// Messages, as they are sent.
	campaign kind = "CAMPAIGN" // MsgVote
	vote     kind = "VOTE"     // MsgVoteResp that grants the vote
	send     kind = "SEND"     // MsgApp
	receive  kind = "RECEIVE"  // MsgAppResp that acknowledges entries
	request  kind = "REQUEST"  // MsgReadIndex
	answer   kind = "ANSWER"   // MsgReadIndexResp
	// Messages, as they arrive.
	matched kind = "MATCHED" // MsgAppResp that acknowledges entries to the current leader
	heard   kind = "HEARD"   // MsgHeartbeat whose index has changed; other members need the entries after this index

	// Steps of a member. N is the index of the event.
	first       kind = "FIRST"   // the member has started for the first time, with a log that ends at entry N
	start       kind = "START"   // the member has started again
	lead        kind = "LEAD"    // the member has become the leader
	write       kind = "WRITE"   // the member has appended entry N to its log
	synced      kind = "SYNC"    // the entries up to N are durable in the log of the member
	commit      kind = "COMMIT"  // the member knows that the entries up to N are committed
	apply       kind = "APPLY"   // the member has applied the entries up to N
	save        kind = "SAVE"    // the database file of the member contains the effects of the entries up to N
	trim        kind = "TRIM"    // the member has dropped the entries up to N from memory
	release     kind = "RELEASE" // the member has deleted the entries before N from the files of its log
	need        kind = "NEED"    // the leader has determined that other members need the entries after N
	feed        kind = "STREAM"  // the leader begins to send entries that it reads from its files
	state       kind = "STATE"   // the leader begins a state transfer, with the effects of the entries up to N
	install     kind = "INSTALL" // a state transfer replaces the log of the member, which now begins after entry N
	hold        kind = "HOLD"    // the member keeps the entries after N for a rebuild of its database; N is 0 when it no longer keeps any
	rebuild     kind = "REBUILD" // a copy with the effects of the entries up to N replaces the database of the member
	reapply     kind = "REAPPLY" // the member applies entry N a second time, because the rebuilt database does not contain its effects
	resume      kind = "RESUME"  // the member has started with a database that contains the effects of the entries up to N
	plainOnDisk kind = "CLEAN"   // the log of the member on disk begins after entry N, and etcd understands all of its entries
	publish     kind = "PUBLISH" // the member is about to publish that its log reaches entry N

	// Events outside of raftnode, which the test records itself.
	imaged        kind = "COPY"   // the directory of the member is copied
	replace       kind = "LOSE"   // the directory of the member is replaced by the copy
	refuse        kind = "REFUSE" // the member has stopped, because it has lost its log
	plainLogReady kind = "READY"  // a client has requested a log that etcd understands, and the request has succeeded
	adopt         kind = "ADOPT"  // the member has stopped, and etcd must be able to start with its directory
)

var kinds = []kind{
	campaign, vote, send, receive, request, answer, matched, heard,
	first, start, lead, write, synced, commit, apply, save, trim, release, need, feed, state, install,
	hold, rebuild, reapply, resume, plainOnDisk, publish, imaged, replace, refuse, plainLogReady, adopt,
}

// steps maps the names of raftnode's steps to kinds of events. Other steps are recorded only under certain conditions; see Recorder.Step.
var steps = map[string]kind{
	"sync": synced, "commit": commit, "apply": apply, "save": save, "trim": trim, "release": release, "need": need, "feed": feed, "state": state,
	"hold": hold, "rebuild": rebuild, "reapply": reapply, "plain": plainOnDisk, "publish": publish,
	Copied: imaged, Replaced: replace, Refused: refuse, Switched: plainLogReady, Adopted: adopt,
}

// These kinds of steps are recorded by tests.
const (
	Copied   = "copied"   // the directory of a member was copied
	Replaced = "replaced" // the directory of a member was replaced by the copy, or was emptied if no copy was made
	Refused  = "refused"  // a member has stopped because it has lost its log
	Switched = "switched" // a client has requested a log that etcd understands, and the request has succeeded
	Adopted  = "adopted"  // a member has stopped, and etcd must be able to start with its directory
)

// event is a message, or a step that a member has taken.
type event struct {
	kind     kind
	from, to uint64
	term     uint64 // of the member
	index    uint64 // of the last entry that the event concerns
	commit   uint64 // the commit index in a MsgApp
	base     uint64 // when a member starts or replaces its log: the index before the first entry that it has in memory
	written  uint64 // the term of the last entry that the event concerns
	content  uint64 // of a written entry, see contentLocked
}

// Step is a step of a member. The fields are those of raftnode.Event. This package cannot import raftnode, because the tests of raftnode
// import this package.
type Step struct {
	Kind    string
	Member  uint64
	Index   uint64
	Entries []*raftpb.Entry
	Message *raftpb.Message
	Role    string
	Term    uint64 // the member's term, if Kind is "role"
}

// Stop ends the recording.
func (r *Recorder) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
}

func (r *Recorder) addLocked(e event) {
	if !r.stopped {
		r.events = append(r.events, e)
	}
}

// Sent records messages that a member is about to send.
func (r *Recorder) Sent(messages []*raftpb.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if e, ok := eventOf(m); ok {
			r.addLocked(e)
		}
	}
}

// eventOf returns the event for a message of raft. ok is false if the models do not have such messages.
func eventOf(m *raftpb.Message) (e event, ok bool) {
	e = event{from: m.GetFrom(), to: m.GetTo(), term: m.GetTerm(), index: m.GetIndex()}
	switch m.GetType() {
	case raftpb.MsgVote:
		e.kind = campaign
	case raftpb.MsgVoteResp:
		e.kind = vote
	case raftpb.MsgApp:
		e.kind, e.commit = send, m.GetCommit()
		e.index += uint64(len(m.Entries))
	case raftpb.MsgAppResp:
		e.kind = receive
	case raftpb.MsgReadIndex:
		e.kind = request
	case raftpb.MsgReadIndexResp:
		e.kind = answer
	}
	// A response without an index acknowledges nothing. It only tells a former leader about a later term.
	return e, e.kind != "" && !m.GetReject() && (e.kind != receive || e.index != 0)
}

// Step records a step of a member.
func (r *Recorder) Step(s Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members == nil {
		r.members = map[uint64]*member{}
	}
	m, known := r.members[s.Member]
	if !known {
		m = &member{number: uint64(len(r.members)) + 1}
		r.members[s.Member] = m
	}
	e := event{kind: steps[s.Kind], from: s.Member, to: s.Message.GetTo(), term: m.term, index: s.Index}
	switch s.Kind {
	case "start":
		m.starting = true
	case "log":
		e.index, e.base = s.Index+uint64(len(s.Entries)), s.Index
		switch {
		case !m.starting:
			e.kind = install
		case m.terms == nil:
			e.kind = first
		default:
			e.kind = start
		}
		m.terms, m.leads = map[uint64]uint64{}, false
		if m.starting {
			m.starting, m.resuming, m.needed = false, true, 0
		}
	case "apply":
		if m.resuming {
			e.kind, m.resuming = resume, false
		}
	case "append":
		for _, entry := range s.Entries {
			m.terms[entry.GetIndex()] = entry.GetTerm()
			e.kind, e.index, e.written = write, entry.GetIndex(), entry.GetTerm()
			e.content = r.contentLocked(entry)
			r.addLocked(e)
		}
		return
	case "role":
		if leads := s.Role == "leader"; leads && (!m.leads || s.Term != m.term) {
			e.kind = lead
		}
		m.term, m.leads = s.Term, s.Role == "leader"
		e.term = m.term
	case "receive":
		e.from, e.to, e.index = s.Message.GetFrom(), s.Member, s.Message.GetIndex()
		switch s.Message.GetType() {
		case raftpb.MsgAppResp:
			if m.leads && s.Message.GetTerm() == m.term && !s.Message.GetReject() && e.index != 0 {
				e.kind = matched
			}
		case raftpb.MsgHeartbeat:
			if e.index != m.needed {
				e.kind, m.needed = heard, e.index
			}
		}
	}
	for _, entry := range s.Entries {
		m.terms[entry.GetIndex()] = entry.GetTerm()
	}
	if e.written = m.terms[e.index]; e.kind != "" {
		r.addLocked(e)
	}
}

// These bits describe the content of an entry. Bit n, from 1 to 4, means that member n publishes how far its log reaches.
const (
	onlineRestore   = 1 << 0 // an online restore
	upkeepOnly      = 1 << 5 // only Upkeep understands the entry
	plainLogRequest = 1 << 6 // a client requests a log that etcd understands
)

// contentLocked returns the parts of an entry that the models know, as a set of bits.
func (r *Recorder) contentLocked(e *raftpb.Entry) (content uint64) {
	all := &pb.InternalRaftRequest{}
	if e.GetType() != raftpb.EntryNormal || all.UnmarshalVT(e.GetData()) != nil {
		return 0
	}
	if all.OnlineRestore != nil {
		content = onlineRestore
	}
	if len(all.Batch) > 0 || all.OnlineRestore != nil || all.Maintenance != nil || all.RetentionSample != nil {
		content |= upkeepOnly
	}
	for _, command := range append(all.Batch, all) {
		if a := command.ClusterMemberAttrSet; a != nil {
			if a.LogIndex != 0 {
				content |= 1 << r.numberLocked(a.Member_ID)
			}
			if a.PlainLogWish.GetPlain() {
				content |= plainLogRequest
			}
		}
	}
	return content
}

// These are the models that can replay a recording. The events that each of them understands are in the file NAME_recording.pml.
const (
	ReadIndex        = "read_index"
	LogDropped       = "log_dropped"
	LostLog          = "lost_log"
	ReplacedDatabase = "replaced_database"
	PlainLog         = "plain_log"
)

// Number returns the number of a member in the models, or 0 if it has taken no steps.
func (r *Recorder) Number(id uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.numberLocked(id)
}

func (r *Recorder) numberLocked(id uint64) uint64 {
	if m := r.members[id]; m != nil {
		return m.number
	}
	return 0
}

// understood matches each place in which a model handles a kind of event.
var understood = regexp.MustCompile(`what\[next\] == ([A-Z]+)`)

// reached matches the line that a replay prints for each event that it reaches; see encode.
var reached = regexp.MustCompile(`reached event (\d+)`)

// Replay replays the recording on a model. It fails the test if the model does not allow the same steps in the same order, or if they
// violate an invariant. Members 1 to 3 must be the first voters, and founded must be the index at which their first logs end. The
// constants replace the defaults in the model.
func (r *Recorder) Replay(t testing.TB, model string, founded uint64, constants ...string) {
	t.Helper()
	needSpin(t)
	file := model + "_recording.pml"
	s := read(t, file, model+".pml", "raft.h")
	text := s[file]
	if steps := "raft_recording.h"; strings.Contains(text, steps) {
		s[steps] = read(t, steps)[steps]
		text += s[steps]
	}
	var uses []kind
	for _, found := range understood.FindAllStringSubmatch(text, -1) {
		uses = append(uses, kind(found[1]))
	}
	hasTerms := strings.Contains(text, "during[")
	var events []event
	for _, e := range r.events {
		if !slices.Contains(uses, e.kind) {
			continue
		}
		if (hasTerms && e.term > lastTerm) || e.index > lastIndex {
			if !r.Endless {
				t.Fatalf("%s: the recording is too large for the model: %+v", model, e)
			}
			break
		}
		e.from, e.to = r.Number(e.from), r.Number(e.to)
		events = append(events, e)
	}
	t.Logf("%s: %d events", model, len(events))
	s["recorded.h"] = encode(events, founded)
	replay := func(n int) (furthest int) {
		found, output := s.explore(t, file, append([]string{fmt.Sprintf("EVENTS=%d", n)}, constants...), "-O0", shortest, "-DVECTORSZ=65536")
		if found != "" && found != "REPLAYED" {
			t.Fatalf("%s: the recording violates the invariant %s", model, found)
		}
		all := reached.FindAllStringSubmatch(output, -1)
		furthest, _ = strconv.Atoi(all[len(all)-1][1])
		return furthest
	}
	if n := replay(len(events)); n < len(events) {
		replay(n) // logs the steps of the model up to this event
		t.Errorf("%s: event %d of the recording is impossible in the model: %+v", model, n, events[n])
	}
}

// encode returns a recording as the file recorded.h, which the models include: the kinds of events, the size, and an array for each field.
func encode(recording []event, founded uint64) string {
	// The log of a model begins with a single entry, which represents all entries that create the cluster.
	index := func(i uint64) uint64 {
		if i == 0 {
			return 0
		}
		return max(i, founded) - founded + 1
	}
	var b strings.Builder
	for i, k := range kinds {
		fmt.Fprintf(&b, "#define %s %d\n", k, i+1)
	}
	terms, indexes := uint64(2), uint64(2)
	for _, e := range recording {
		terms, indexes = max(terms, e.term), max(indexes, index(e.index))
	}
	fmt.Fprintf(&b, "#define TERMS %d\n#define INDEXES %d\nshort next;\n", terms, indexes+1)
	array := func(name string, field func(event) uint64) {
		fmt.Fprintf(&b, "byte %s[%d] = {", name, len(recording)+1)
		for _, e := range recording {
			fmt.Fprintf(&b, "%d,", field(e))
		}
		b.WriteString("0};\n")
	}
	// The models call the C function below before each event.
	b.WriteString(`c_decl {
	static int replayed(int next) {
		static int furthest = -1;
		if (next > furthest) printf("reached event %d\n", furthest = next);
		return next == EVENTS;
	}
}
`)
	array("what", func(e event) uint64 { return uint64(slices.Index(kinds, e.kind)) + 1 })
	array("from", func(e event) uint64 { return e.from })
	array("to", func(e event) uint64 { return e.to })
	array("during", func(e event) uint64 { return e.term })
	array("index", func(e event) uint64 { return index(e.index) })
	array("commits", func(e event) uint64 { return index(e.commit) })
	array("base", func(e event) uint64 { return index(e.base) })
	array("written", func(e event) uint64 { return e.written })
	array("content", func(e event) uint64 { return e.content })
	return b.String()
}
