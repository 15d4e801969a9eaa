package simulation

import (
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/harness/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// journal writes the events of a run to the files that the environment names; see package replay.
//
// A run must be the same with and without these files. Until the run has ended, the journal therefore neither blocks nor uses a map, which would
// take a random number.
type journal struct {
	t    *testing.T
	file *os.File // nil if the events are not wanted
	page *page    // nil if no page is wanted
	last int      // the run ends after this number of events; 0 if it runs to its end

	mu     sync.Mutex
	start  time.Time
	events int
	part   string // the step that is being executed
}

// openJournal must be called outside of the bubble.
func openJournal(t *testing.T) *journal {
	j := &journal{t: t}
	if path := os.Getenv(replay.EventsVariable); path != "" {
		var err error
		if j.file, err = os.Create(path); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { j.file.Close() })
	}
	if path := os.Getenv(replay.PageVariable); path != "" {
		j.page = &page{path: path, title: t.Name()}
		t.Cleanup(j.savePage)
	}
	j.last, _ = strconv.Atoi(os.Getenv(replay.LastEventVariable)) // 0 if it is not set
	return j
}

// startAt is called when a cluster with the given pace is about to start.
func (j *journal) startAt(p pace) {
	j.start = time.Now()
	if j.page != nil {
		j.page.election = 10 * p.heartbeat
	}
}

func (j *journal) observe(m *cluster.Member, e raftnode.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.page != nil && !j.t.Failed() {
		j.page.observe(m.Name, e)
	}
	switch {
	case j.file == nil:
	case e.Kind == raftnode.Received:
		j.writeLocked("%s receives %s", m.Name, describeMessage(e.Message))
	case e.Kind == raftnode.Stood:
		j.writeLocked("%s is %s in term %d, with the leader %x", m.Name, e.Standing.Role, e.Standing.Term, e.Standing.Leader)
	case len(e.Entries) > 0:
		sum := uint32(0)
		for _, entry := range e.Entries {
			sum = crc32.Update(sum, crc32.IEEETable, entry.GetData())
		}
		j.writeLocked("%s %s: %d entries from %d, checksum %08x", m.Name, e.Kind, len(e.Entries), e.Entries[0].GetIndex(), sum)
	default:
		j.writeLocked("%s %s %d", m.Name, e.Kind, e.Index)
	}
}

func (j *journal) sent(messages []*raftpb.Message) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, m := range messages {
		if j.page != nil && !j.t.Failed() {
			j.page.sent(m)
		}
		if j.file != nil {
			j.writeLocked("sent %s", describeMessage(m))
		}
	}
}

func describeMessage(m *raftpb.Message) string {
	return fmt.Sprintf("%v, from %x to %x, term %d, index %d, commit %d", recording.HeaderOf(m), m.GetFrom(), m.GetTo(), m.GetTerm(), m.GetIndex(), m.GetCommit())
}

// begin notes the start of a step or a client.
func (j *journal) begin(part replay.Part) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if part.Kind == replay.Step {
		j.part = part.String()
	}
	j.writeLocked("%v %s", part, replay.Begins)
}

func (j *journal) endSteps() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.part = ""
}

// note describes an action of the current step.
func (j *journal) note(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.part == "" {
		j.writeLocked(format, args...)
	} else {
		j.writeLocked(j.part+" "+format, args...)
	}
}

// addHistory appends everything that the clients have seen. It is called after the bubble has ended.
func (j *journal) addHistory(h *linearizability.History) {
	if j.file == nil {
		return
	}
	for _, op := range h.Ops {
		j.writeAt(op.ReturnTime, "%v", op)
	}
	for _, w := range h.Watches {
		for _, b := range w.Batches {
			j.writeAt(b.At, "watch %d of %s: %d events up to revision %d [%d]", w.ID, w.Watcher, len(b.Events), b.Rev, b.Seq)
		}
	}
}

func (j *journal) writeLocked(format string, args ...any) {
	if j.file != nil {
		j.writeAt(time.Since(j.start), format, args...)
	}
}

// writeAt writes a line without a buffer, so that a crash loses none.
func (j *journal) writeAt(at time.Duration, format string, args ...any) {
	if _, err := fmt.Fprintf(j.file, "%.6f %s\n", at.Seconds(), fmt.Sprintf(format, args...)); err != nil {
		j.t.Error(err)
	}
	if j.events++; j.events == j.last {
		j.savePage()
		os.Exit(1)
	}
}

func (j *journal) savePage() {
	if err := j.page.save(); err != nil {
		j.t.Error(err)
	}
}
