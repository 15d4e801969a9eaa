package linearizability

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is the kind of a request.
type Kind string

// The kinds of requests. Each comment names the fields of Op that the request uses.
const (
	Put     Kind = "put"     // Writes[0]
	Swap    Kind = "swap"    // if the mod revision of Key is Expect, puts all Writes; otherwise reads Key
	Compare Kind = "compare" // whether the mod revision of Key is Expect; a transaction without operations
	Delete  Kind = "delete"  // Key
	Get     Kind = "get"     // Key, or all keys if Key is empty; linearizable
	Serial  Kind = "serial"  // like Get, but serializable: the answer of a single member
	Past    Kind = "past"    // Key at revision AtRev
	Grant   Kind = "grant"   // Lease with TTL
	Renew   Kind = "renew"   // Lease; its TTL starts again
	Revoke  Kind = "revoke"  // Lease
	Lock    Kind = "lock"    // with Lease; Key is the key in the queue
	Compact Kind = "compact" // up to AtRev
)

// Outcome says whether a request took effect.
type Outcome string

// The outcomes of requests.
const (
	Done    Outcome = "done"    // the request was answered
	Unknown Outcome = "unknown" // the request may have taken effect, or may do so later
	Refused Outcome = "refused" // the request has not taken effect and never will
)

// KV is a key-value pair as the store returns it.
type KV struct {
	Key     string `json:"key"`
	Value   string `json:"value,omitempty"`
	Create  int64  `json:"create,omitempty"`
	Mod     int64  `json:"mod,omitempty"`
	Version int64  `json:"version,omitempty"`
	Lease   int64  `json:"lease,omitempty"`
}

// Write is one put of an operation. No two writes of a history have the same value.
type Write struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Lease int64  `json:"lease,omitempty"`
}

// Op is a request of a client with its answer.
type Op struct {
	Client int     `json:"client"`
	Kind   Kind    `json:"kind"`
	Key    string  `json:"key,omitempty"`
	Writes []Write `json:"writes,omitempty"`
	Expect int64   `json:"expect,omitempty"`
	AtRev  int64   `json:"at_rev,omitempty"`
	Lease  int64   `json:"lease,omitempty"`
	TTL    int64   `json:"ttl,omitempty"` // seconds

	// Call and Return order the request and its answer among all events of the history. Both are unique sequence
	// numbers, so "before" is always defined.
	Call       int64         `json:"call"`
	Return     int64         `json:"return"`
	CallTime   time.Duration `json:"call_time"` // since the start of the history
	ReturnTime time.Duration `json:"return_time"`

	Outcome   Outcome `json:"outcome"`
	Err       string  `json:"err,omitempty"`
	Code      string  `json:"code,omitempty"`      // the gRPC code of Err
	Compacted bool    `json:"compacted,omitempty"` // refused because the revision was compacted
	Rev       int64   `json:"rev,omitempty"`       // revision in the header of the answer
	Late      bool    `json:"late,omitempty"`      // Rev may be higher than the revision that the answer describes
	Succeeded bool    `json:"succeeded,omitempty"` // of a swap or a comparison
	Deleted   int64   `json:"deleted,omitempty"`
	KVs       []KV    `json:"kvs,omitempty"` // the pairs that were read
}

// String describes the operation in one line.
func (o *Op) String() string {
	s := fmt.Sprintf("client %d: %s", o.Client, o.Kind)
	if o.Key != "" {
		s += " " + o.Key
	}
	for _, w := range o.Writes {
		s += fmt.Sprintf(" %s=%s", w.Key, unpadded(w.Value))
	}
	switch o.Kind {
	case Swap, Compare:
		s += fmt.Sprintf(" if mod is %d: %v", o.Expect, o.Succeeded)
	case Past, Compact:
		s += fmt.Sprintf(" at %d", o.AtRev)
	case Delete:
		s += fmt.Sprintf(": %d", o.Deleted)
	case Grant, Renew, Revoke:
		s += fmt.Sprintf(" %x for %d s", o.Lease, o.TTL)
	}
	for _, kv := range o.KVs {
		s += fmt.Sprintf(" -> %s=%s@%d", kv.Key, unpadded(kv.Value), kv.Mod)
	}
	if o.Outcome == Done {
		return s + fmt.Sprintf(", revision %d [%d,%d]", o.Rev, o.Call, o.Return)
	}
	return s + fmt.Sprintf(", %s (%s) [%d,%d]", o.Outcome, o.Err, o.Call, o.Return)
}

// Event is a change as a watcher received it.
type Event struct {
	Delete bool `json:"delete,omitempty"`
	KV     KV   `json:"kv"`
	Prev   *KV  `json:"prev,omitempty"`
}

// Batch is one response of a watch stream.
type Batch struct {
	Seq       int64         `json:"seq"`
	At        time.Duration `json:"at"`
	Rev       int64         `json:"rev"`                 // revision in the header
	Progress  bool          `json:"progress,omitempty"`  // a progress notification: everything up to Rev has been sent
	Compacted int64         `json:"compacted,omitempty"` // the watch ended because its start is below this revision
	Events    []Event       `json:"events,omitempty"`
}

// Watch is one watch from its creation to its end. A watch that is resumed is recorded as a new one.
type Watch struct {
	ID      int     `json:"id"`
	Watcher string  `json:"watcher"`
	Key     string  `json:"key,omitempty"` // empty: all keys
	Start   int64   `json:"start"`         // first requested revision; 0 for the next one
	Created int64   `json:"created"`       // revision in the header of the response that confirmed the watch
	PrevKV  bool    `json:"prev_kv,omitempty"`
	Batches []Batch `json:"batches,omitempty"`
}

// Fault is one fault or maintenance action of the test.
type Fault struct {
	At   time.Duration `json:"at"`
	What string        `json:"what"`
}

// History is the record of one run.
type History struct {
	Seed    uint64        `json:"seed"`
	Final   int64         `json:"final"` // revision of the last write, which the watchers of all keys have received
	Took    time.Duration `json:"took"`
	Ops     []*Op         `json:"ops"`
	Watches []*Watch      `json:"watches"`
	Faults  []Fault       `json:"faults"`
	// Restores are in the order in which they took effect.
	Restores []Restore `json:"restores,omitempty"`
}

// Recorder collects a history. It is safe for concurrent use.
type Recorder struct {
	start time.Time
	seq   atomic.Int64

	mu struct {
		sync.Mutex
		history History
	}
}

// NewRecorder starts a history. The seed is saved with it.
func NewRecorder(seed uint64) *Recorder {
	r := &Recorder{start: time.Now()}
	r.mu.history = History{Seed: seed}
	return r
}

// final sets the last revision of the log.
func (r *Recorder) final(rev int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.history.Final = rev
}

// now returns a new sequence number and the time since the start of the history.
func (r *Recorder) now() (int64, time.Duration) { return r.seq.Add(1), time.Since(r.start) }

// begin records the start of an operation.
func (r *Recorder) begin(op *Op) { op.Call, op.CallTime = r.now() }

// end records the answer of an operation and adds the operation to the history.
func (r *Recorder) end(op *Op) {
	op.Return, op.ReturnTime = r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.history.Ops = append(r.mu.history.Ops, op)
}

func (r *Recorder) newWatch(w *Watch) *Watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.ID = len(r.mu.history.Watches)
	r.mu.history.Watches = append(r.mu.history.Watches, w)
	return w
}

func (r *Recorder) batch(w *Watch, b Batch) {
	b.Seq, b.At = r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	w.Batches = append(w.Batches, b)
}

// Fault records a fault or a maintenance action.
func (r *Recorder) Fault(format string, args ...any) {
	_, at := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.history.Faults = append(r.mu.history.Faults, Fault{At: at, What: fmt.Sprintf(format, args...)})
}

// History returns the history. Nothing may be recorded after this call.
func (r *Recorder) History() *History {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.history.Took = time.Since(r.start)
	return &r.mu.history
}

// historyFile is the name of the history in the directory that Save writes to.
const historyFile = "history.json"

// Save writes the history to dir.
func (h *History) Save(dir string) error {
	f, err := os.Create(filepath.Join(dir, historyFile))
	if err != nil {
		return err
	}
	defer f.Close()
	w := bufio.NewWriter(f)
	if err := json.NewEncoder(w).Encode(h); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return f.Close()
}

// ReadHistory reads a history that Save has written.
func ReadHistory(dir string) (*History, error) {
	f, err := os.Open(filepath.Join(dir, historyFile))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := &History{}
	if err := json.NewDecoder(bufio.NewReader(f)).Decode(h); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return h, nil
}
