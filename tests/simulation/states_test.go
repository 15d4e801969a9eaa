package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// rareState is a state that the simulation is meant to reach. sign is the start of the log line of a member, or of the
// call of states.note, that shows it. A search that passes says nothing about the states that it has not reached.
type rareState struct{ name, sign string }

var rareStates = []rareState{
	{"a start repairs a torn log", "repaired the log"},
	{"a start reads a checkpoint of the index", "read the key index from its checkpoint"},
	{"a start rejects a checkpoint of the index", "could not use the checkpoint"},
	{"a start removes the copy of a defragmentation", "removed the leftover of an interrupted defragmentation"},
	{"a start completes a state transfer", "installing a received database"},
	{"a state transfer completes", "received and installed database snapshot"},
	{"a state transfer continues on a new stream", "will resume database snapshot"},
	{"a member catches up from the files of the leader's log", "sending missing log entries"},
	{"a state transfer ends a defragmentation", "defragmentation failed, because the database was replaced"},
	{"a defragmentation completes", "finished defragmenting"},
	{"a commit succeeds after a full disk", "backend commits succeed again"},
	{"the log waits for space", "the disk of the log is full"},
	{"a slow leader hands over", "transferring leadership: this member applies"},
	{"a read index is requested again", "waiting for ReadIndex response took too long"},
	{"an alarm is raised", "alarm raised"},
	{"a member rebuilds its database", "rebuilt this member's database"},
	{"a running member finds damage", "found damage in the database"},
	{"a running member recovers from damage", "the database is sound again"},
	{"the cluster is restored online", "restored a snapshot"},
	{"a cluster is founded from a backup", "bootstrapped a cluster with the restored data"},
	{"a member moves to another address", "this member has moved"},
	{"a machine sets its data aside", "set the data of this machine aside"},
	{"a member is forced", "forcing a cluster of one member"},
	{"two clusters meet", "there are two clusters"},
	overtakenChange, stalledCampaign, forcedLaggard,
	cutDuring("a commit"), cutDuring("a compaction"), cutDuring("a defragmentation"), cutDuring("a rebuild"),
	cutDuring("a state transfer"), cutDuring("the restore"), cutDuring("the founding"),
	cutDuring("the start of a new member"), cutDuring("a forced start"),
}

func cutDuring(work string) rareState {
	return notedState("the power fails at a sync during " + work)
}

var forcedLaggard = notedState("the cluster continues from a forced member that lags")

// The events of raft show these states; see noteOvertaking.
var (
	overtakenChange = notedState("a state transfer overtakes a change of the members that waits for the applier")
	stalledCampaign = notedState("a member campaigns while one of its stages stalls")
)

func notedState(name string) rareState { return rareState{name, name} }

// states records which of the rare states a run has reached.
type states struct {
	mu        sync.Mutex
	unreached []rareState
	queues    map[*cluster.Member]*applyQueue
}

// applyQueue describes the entries that wait for the applier of a member.
type applyQueue struct {
	changes   []uint64 // indexes of the changes of the members that it has not applied
	committed uint64
}

func newStates() *states {
	return &states{unreached: slices.Clone(rareStates), queues: map[*cluster.Member]*applyQueue{}}
}

// noteOvertaking looks for rare events that happen while a stage is behind.
func (s *states) noteOvertaking(m *cluster.Member, e raftnode.Event) {
	if e.Kind == raftnode.Stood && e.Standing.Role == "candidate" && isStalled(m) {
		s.note(stalledCampaign.sign)
	}
	if s.overtakesChange(m, e) {
		s.note(overtakenChange.sign)
	}
}

func (s *states) overtakesChange(m *cluster.Member, e raftnode.Event) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch q := s.queues[m]; e.Kind {
	case raftnode.Started:
		s.queues[m] = &applyQueue{}
	case raftnode.Ended:
		delete(s.queues, m)
	case raftnode.Appended:
		for _, entry := range e.Entries {
			if raftnode.ChangesMembership(entry) {
				q.changes = append(q.changes, entry.GetIndex())
			}
		}
	case raftnode.Committed:
		q.committed = e.Index
	case raftnode.Applied:
		q.changes = slices.DeleteFunc(q.changes, func(index uint64) bool { return index <= e.Index })
	case raftnode.Replaced:
		return len(q.changes) > 0 && q.changes[0] <= q.committed
	}
	return false
}

func (s *states) note(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreached = slices.DeleteFunc(s.unreached, func(state rareState) bool { return strings.HasPrefix(text, state.sign) })
}

func (s *states) print() {
	for _, state := range s.unreached {
		fmt.Println(replay.NotReached + state.name)
	}
}

// logWatcher is a logger that passes the lines of the members to a function.
type logWatcher func(zapcore.Entry, []zapcore.Field)

func (w logWatcher) Enabled(level zapcore.Level) bool  { return level >= zapcore.InfoLevel }
func (w logWatcher) With([]zapcore.Field) zapcore.Core { return w }
func (w logWatcher) Sync() error                       { return nil }

func (w logWatcher) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return checked.AddCore(e, w)
}

func (w logWatcher) Write(e zapcore.Entry, fields []zapcore.Field) error {
	w(e, fields)
	return nil
}
