package inspect

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// section is the requested part of the log: count entries, starting at the index from.
type section struct {
	from  uint64
	count int
	// entries contains the entries that were added so far. Their indexes are consecutive.
	entries []*raftpb.Entry
}

// add adds the next entry. If the section already contains an entry with the same index, the new entry replaces that one and all later
// ones.
func (s *section) add(e *raftpb.Entry) {
	if e.GetIndex() < s.from {
		s.entries = nil
		return
	}
	if at := e.GetIndex() - s.from; at <= uint64(len(s.entries)) && at < uint64(s.count) {
		s.entries = append(s.entries[:at], e)
	}
}

// full reports whether the section has all its entries.
func (s *section) full() bool { return len(s.entries) == s.count }

// changingKinds lists the kinds of commands that can create a revision. "" is a command that this version does not know.
var changingKinds = []string{"Put", "DeleteRange", "Txn", "LeaseRevoke", "OnlineRestore", ""}

// show returns descriptions of the entries. Neither the log nor the database says which entry created which revision. So the effect of a
// command counts as known only if the command is applied and of a kind that never creates a revision.
func (s *section) show(applied uint64) []*inspectpb.LogEntry {
	var shown []*inspectpb.LogEntry
	for _, e := range s.entries {
		entry := Describe(e)
		for _, c := range entry.Commands {
			c.Known = entry.Index <= applied && !slices.Contains(changingKinds, c.Kind)
		}
		shown = append(shown, entry)
	}
	return shown
}
