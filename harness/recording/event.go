package recording

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// event is one event in a recording. It happened on a member or to a message between members. Entries and messages may be large, so an
// event copies only the necessary parts.
type event struct {
	raftnode.Event // Entries, Message and Revision are not set
	at             time.Time
	member         int
	entries        []entry
	revisions      map[uint64]int64 // maps the index of an entry to the revision that the entry created
	message        int              // number of the message
	header         Header           // of a sent message
	due            time.Time        // when a sent or delayed message arrives
}

// Kinds of events that package raftnode does not have.
const (
	sent    raftnode.EventKind = "send"
	lost    raftnode.EventKind = "drop"
	delayed raftnode.EventKind = "delay"
	cut     raftnode.EventKind = "cut"
	joined  raftnode.EventKind = "join"
)

// fields returns the event with number n as it appears in JSON. members maps the ID of each member to its number.
func (e *event) fields(n int, begin time.Time, members map[uint64]int) map[string]any {
	f := map[string]any{"n": n, "at": Milliseconds(e.at.Sub(begin)), "kind": e.Kind}
	if e.member != 0 {
		f["member"] = e.member
	}
	switch e.Kind {
	case raftnode.Replaced:
		f["first"], f["entries"] = e.Index+1, descriptions(e.entries)
		f["snapshot"] = map[string]uint64{"index": e.Index, "term": e.Term}
	case raftnode.Appended:
		f["entries"] = descriptions(e.entries)
	case raftnode.Synced, raftnode.Committed, raftnode.Saved:
		f["index"] = e.Index
	case raftnode.Applied:
		f["index"], f["revisions"] = e.Index, map[uint64]int64{}
		if e.revisions != nil {
			f["revisions"] = e.revisions
		}
	case raftnode.Stood:
		s := e.Standing
		f["role"], f["term"], f["vote"], f["leader"] = s.Role, s.Term, members[s.Vote], members[s.Leader]
	case raftnode.Proposed:
		f["id"], f["text"], f["kinds"] = e.entries[0].IDs[0], e.entries[0].Text, e.entries[0].Kinds
	case sent:
		h := e.header
		f["message"], f["due"], f["from"], f["to"] = e.message, Milliseconds(e.due.Sub(begin)), members[h.From], members[h.To]
		f["type"], f["term"], f["index"], f["log_term"] = messageTypes[h.Kind], h.term, h.index, h.logTerm
		f["commit"], f["reject"] = h.commit, h.reject
		if h.last != 0 {
			f["entries"] = []uint64{h.first, h.last}
		}
		if h.Kind == raftpb.MsgProp {
			kinds := []string{}
			for _, d := range e.entries {
				kinds = append(kinds, d.Kinds...)
			}
			f["kinds"] = kinds
		}
	case delayed:
		f["message"], f["due"] = e.message, Milliseconds(e.due.Sub(begin))
	case raftnode.Received, lost:
		f["message"] = e.message
	}
	return f
}

// Milliseconds converts a duration to the unit of all times in a recording.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// entry is a log entry. Until it becomes part of a recording, its description has only the index, the term and the size.
type entry struct {
	raw *raftpb.Entry // nil once the entry is described
	description
}

type description struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Kind  string `json:"kind"`
	Text  string `json:"text"`
	Bytes int64  `json:"bytes"`
	// IDs are the IDs of the commands in the entry. The event "propose" contains the same IDs. They are strings, because numbers in
	// JavaScript have only 53 bits.
	IDs []string `json:"ids"`
	// Kinds are the different kinds of commands in the entry, such as "Put".
	Kinds []string `json:"kinds"`
}

func entriesOf(raw []*raftpb.Entry) []entry {
	out := make([]entry, len(raw))
	for i, e := range raw {
		out[i] = entry{raw: e, description: description{Index: e.GetIndex(), Term: e.GetTerm(), Bytes: int64(len(e.GetData()))}}
	}
	return out
}

func describeAll(entries []entry) {
	for i := range entries {
		if e := &entries[i]; e.raw != nil {
			e.description, e.raw = descriptionOf(e.raw), nil
		}
	}
}

// shownCommands is the maximum number of commands in the text of an entry.
const shownCommands = 3

func descriptionOf(e *raftpb.Entry) description {
	d := inspect.Describe(e)
	out := description{Index: d.Index, Term: d.Term, Kind: d.Kind, Bytes: d.Bytes, IDs: []string{}, Kinds: []string{}}
	for _, c := range d.Commands {
		if !slices.Contains(out.Kinds, c.Kind) {
			out.Kinds = append(out.Kinds, c.Kind)
		}
	}
	var texts []string
	for i, c := range d.Commands {
		if i == shownCommands {
			texts = append(texts, fmt.Sprintf("%d more", len(d.Commands)-i))
			break
		}
		texts = append(texts, c.Text)
	}
	out.Text = strings.Join(texts, "; ")
	if !raftnode.ChangesMembership(e) {
		commands, _ := raftnode.Commands(e) // an entry that cannot be decoded has the kind "unknown"
		for _, c := range commands {
			out.IDs = append(out.IDs, fmt.Sprintf("%x", c.GetHeader().GetID()))
		}
	}
	return out
}

func descriptions(entries []entry) []description {
	out := make([]description, len(entries))
	for i, e := range entries {
		out[i] = e.description
	}
	return out
}
