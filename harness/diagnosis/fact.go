package diagnosis

import (
	"bytes"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Kind is the kind of a fact.
type Kind string

// The kinds of facts, with the fields that they use.
const (
	Began      Kind = "began"       // a test: Members, LikeEtcd, RealTime
	Ended      Kind = "ended"       // the test
	Overflowed Kind = "overflowed"  // the log is full, and lacks all later facts of the test
	Struck     Kind = "struck"      // the request for a Fault of the schedule has arrived
	Spared     Kind = "spared"      // this Fault was impossible in the state of the cluster
	Call       Kind = "call"        // a request has got its answer
	Written    Kind = "written"     // Keys, Revision, Lease, Conditional
	Deleted    Kind = "deleted"     // Keys, Revision
	Watch      Kind = "watch"       // Watcher, Keys, the Revision at which it starts or 0, the Current one
	WatchEnd   Kind = "watch-end"   // Watcher, Keys, Fault, and Error unless its client has ended it
	Expired    Kind = "expired"     // Lease
	Refused    Kind = "refused"     // a renewal was answered with the end of its Lease
	Restored   Kind = "restored"    // all members start from a snapshot
	Filled     Kind = "filled"      // all Members need a compaction and then a defragmentation
	Defragging Kind = "defragments" // a Member has begun while Members are blocked; the Call follows
	Removed    Kind = "removed"     // a member has left the cluster, and Members remain
)

// The errors of a WatchEnd. They complete a sentence about the watcher.
const (
	ByCompaction = "was canceled by a compaction"
	ByConnection = "lost its connection"
	ByElection   = "was canceled because its member had no leader"
)

// Fact is one observation about the clients of a cluster.
type Fact struct {
	Test   string    // the same for all facts between two resets of a cluster
	At     time.Time // in real time, in which clients run
	Kind   Kind
	Client string `json:",omitzero"`
	Member string `json:",omitzero"`
	Request
	// Number is the number of a call in schedules, or 0 if they ignore it.
	Number int    `json:",omitzero"`
	Fault  string `json:",omitzero"`
	Error  string `json:",omitzero"`
	// Applied is set if a call has had its effect, even if it has an error.
	Applied bool `json:",omitzero"`
	// OwnEndpoints is set if the client of a call has got an endpoint for each member from the command "client".
	OwnEndpoints bool `json:",omitzero"`

	Watcher, Current   int64    `json:",omitzero"`
	Members            []string `json:",omitzero"`
	LikeEtcd, RealTime bool     `json:",omitzero"`
}

// Request is the content of a request. A transaction has the Op and the Keys of its first write.
type Request struct {
	Op string `json:",omitzero"` // a key of Nouns
	Keys
	Revision, Lease, TTL int64 `json:",omitzero"`
	// Grows is set if NOSPACE refuses the request, and Conditional if its effect depends on other keys or values.
	Write, Grows, Conditional bool `json:",omitzero"`
}

// Nouns maps each operation to its name in a sentence.
var Nouns = map[string]string{
	"get": "read", "put": "put", "delete": "deletion",
	"grant": "grant of a lease", "revoke": "revocation of a lease", "ttl": "read of a lease",
	"lock": "locking", "unlock": "unlocking", "campaign": "campaign", "proclaim": "proclamation", "resign": "resignation",
	"compact": "compaction", "defragment": "defragmentation", "snapshot": "snapshot",
	"alarm": "request about alarms", "disarm": "disarm",
}

// Text returns a phrase such as "deletion of svc/1".
func (r Request) Text() string {
	if len(r.Key) == 0 {
		return Nouns[r.Op]
	}
	return Nouns[r.Op] + " of " + r.Keys.Text()
}

// Keys is a key or a range of keys, as in etcd's requests.
type Keys struct {
	Key, End []byte `json:",omitempty"`
}

// Text returns a phrase such as "prefix svc/".
func (k Keys) Text() string { return inspect.RangeText(k.Key, k.End) }

func (k Keys) has(key []byte) bool {
	if len(k.End) == 0 {
		return bytes.Equal(key, k.Key)
	}
	return bytes.Compare(key, k.Key) >= 0 && (string(k.End) == "\x00" || bytes.Compare(key, k.End) < 0)
}

// Overlaps reports whether a key is in both ranges.
func (k Keys) Overlaps(other Keys) bool { return k.has(other.Key) || other.has(k.Key) }

func (k Keys) equal(other Keys) bool {
	return bytes.Equal(k.Key, other.Key) && bytes.Equal(k.End, other.End)
}

// Test contains the facts of one test, in order.
type Test []Fact

// Has reports whether there is a fact of the given kind.
func (t Test) Has(kind Kind) bool { return t.any(func(f Fact) bool { return f.Kind == kind }) }

func (t Test) any(match func(Fact) bool) bool { return slices.ContainsFunc(t, match) }

// next returns the index of the first matching fact after index i, or -1.
func (t Test) next(i int, match func(Fact) bool) int {
	if n := slices.IndexFunc(t[i+1:], match); n >= 0 {
		return i + 1 + n
	}
	return -1
}

// previous returns the index of the last matching fact before index i, or -1.
func (t Test) previous(i int, match func(Fact) bool) int {
	for i--; i >= 0 && !match(t[i]); i-- {
	}
	return i
}

// succeeded reports whether the fact is a call of the given operation without an error.
func (f Fact) succeeded(op string) bool { return f.Kind == Call && f.Op == op && f.Error == "" }
