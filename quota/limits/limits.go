package limits

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Limits enforces the limits of the cluster on this member. Only the apply goroutine may call Set,
// Reset, Stored and Applied; any goroutine may call the other methods. A nil *Limits has no limits.
type Limits struct {
	// suspended reports whether limits are currently not enforced.
	suspended func() bool
	// table is immutable. It is nil if there are no limits, so that a request then costs only one atomic load.
	table     atomic.Pointer[table]
	uncounted chan struct{} // signals that existing keys have to be counted
	// waitingBytes is the memory used by waiting requests.
	waitingBytes atomic.Int64
}

const (
	// maxWaitingBytes limits the memory used by waiting requests.
	maxWaitingBytes = 128 << 20
	// requestBytes is the memory that a waiting request uses in addition to its content, mostly for
	// the stack of its goroutine.
	requestBytes = 16 << 10
)

// table finds the limits that apply to a request.
type table struct {
	prefixes []*entry // sorted by prefix
	lengths  []int    // the different lengths of the prefixes, ascending
	byPrefix map[string]*entry
	byUser   map[string]*entry
}

// entry is one limit. It is immutable: when a limit changes, it gets a new entry that shares
// census, rates and history with the old one.
type entry struct {
	limit         *schedulepb.Limit
	census        *census // nil unless bytes or keys are limited
	writes, reads *rate
	history       *history
}

// New returns a Limits without any limits. Limits set later are not enforced while the function suspended
// returns true.
func New(suspended func() bool) *Limits {
	return &Limits{suspended: suspended, uncounted: make(chan struct{}, 1)}
}

// Set replaces the limits. If a prefix or user already had a limit, the new limit continues with
// the census, the rates and the history of the old one.
func (l *Limits) Set(limits []*schedulepb.Limit) {
	before := l.table.Load()
	if before == nil {
		before = &table{}
	}
	next := &table{byPrefix: map[string]*entry{}, byUser: map[string]*entry{}}
	inUse := map[*rate]bool{}
	for _, limit := range limits {
		e := next.add(limit, before)
		inUse[e.writes] = true
	}
	for _, e := range before.all() {
		if !inUse[e.writes] { // the limit was removed, so release its waiting requests
			e.writes.set(0)
			e.reads.set(0)
		}
	}
	if len(limits) == 0 {
		next = nil
	}
	l.table.Store(next)
	// Count reads the stored table, so wake it only after the new table is stored.
	routine.Signal(l.uncounted)
}

// Reset replaces the limits after the database was replaced. All keys are counted again.
func (l *Limits) Reset(limits []*schedulepb.Limit) {
	l.Set(nil)
	l.Set(limits)
}

func (t *table) add(limit *schedulepb.Limit, before *table) *entry {
	e := &entry{limit: limit, writes: newRate(), reads: newRate(), history: &history{}}
	old := before.byPrefix[string(limit.Prefix)]
	if limit.User != "" {
		old = before.byUser[limit.User]
	}
	if old != nil {
		e.census, e.writes, e.reads, e.history = old.census, old.writes, old.reads, old.history
	}
	e.writes.set(limit.Writes)
	e.reads.set(limit.Reads)
	if limit.User != "" {
		t.byUser[limit.User] = e
		return e
	}
	switch counted := limit.Bytes > 0 || limit.Keys > 0; {
	case !counted:
		e.census = nil
	case e.census == nil:
		e.census = newCensus(limit.Prefix)
	}
	t.byPrefix[string(limit.Prefix)] = e
	at, _ := slices.BinarySearchFunc(t.prefixes, limit.Prefix, comparePrefix)
	t.prefixes = slices.Insert(t.prefixes, at, e)
	if at, found := slices.BinarySearch(t.lengths, len(limit.Prefix)); !found {
		t.lengths = slices.Insert(t.lengths, at, len(limit.Prefix))
	}
	return e
}

func comparePrefix(e *entry, prefix []byte) int { return bytes.Compare(e.limit.Prefix, prefix) }

// all returns all entries: first users, then prefixes, each sorted by name.
func (t *table) all() []*entry {
	out := slices.SortedFunc(maps.Values(t.byUser), func(a, b *entry) int { return strings.Compare(a.limit.User, b.limit.User) })
	return append(out, t.prefixes...)
}

// overlapping adds to dst the entries of all prefixes that may have keys in [key, end), each once. end is
// encoded as in range requests: if it is empty, the range is a single key, and if it is a zero byte, the range
// has no upper bound.
func (t *table) overlapping(dst []*entry, key, end []byte) []*entry {
	add := func(e *entry) {
		if !slices.Contains(dst, e) {
			dst = append(dst, e)
		}
	}
	for _, n := range t.lengths {
		if n > len(key) {
			break
		}
		if e := t.byPrefix[string(key[:n])]; e != nil {
			add(e)
		}
	}
	if len(end) == 0 {
		return dst
	}
	all := len(end) == 1 && end[0] == 0
	from, _ := slices.BinarySearchFunc(t.prefixes, key, comparePrefix)
	for _, e := range t.prefixes[from:] {
		if !all && bytes.Compare(e.limit.Prefix, end) >= 0 {
			break
		}
		add(e)
	}
	return dst
}

// limiting returns the entries for the keys that r may change, and for the user who sent it.
func (t *table) limiting(r *pb.InternalRaftRequest, user string) []*entry {
	var found []*entry
	switch {
	case r.Put != nil:
		found = t.overlapping(nil, r.Put.Key, nil)
	case r.DeleteRange != nil:
		found = t.overlapping(nil, r.DeleteRange.Key, r.DeleteRange.RangeEnd)
	case r.Txn != nil:
		found = t.limitingTxn(nil, r.Txn)
	default:
		return nil
	}
	if e := t.byUser[user]; e != nil {
		found = append(found, e)
	}
	return found
}

func (t *table) limitingTxn(found []*entry, r *pb.TxnRequest) []*entry {
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			switch op := op.GetRequest().(type) {
			case *pb.RequestOp_RequestPut:
				found = t.overlapping(found, op.RequestPut.GetKey(), nil)
			case *pb.RequestOp_RequestDeleteRange:
				found = t.overlapping(found, op.RequestDeleteRange.GetKey(), op.RequestDeleteRange.GetRangeEnd())
			case *pb.RequestOp_RequestTxn:
				found = t.limitingTxn(found, op.RequestTxn)
			}
		}
	}
	return found
}

// Active reports whether there are any limits.
func (l *Limits) Active() bool { return l != nil && l.table.Load() != nil }

// Stored records an applied change: kv was set, or its key was deleted.
func (l *Limits) Stored(kv *mvccpb.KeyValue, deleted bool) {
	t := l.table.Load()
	if t == nil {
		return
	}
	size := sizeOf(kv.Key, kv.Value)
	if deleted {
		size = 0
	}
	for _, n := range t.lengths {
		if n > len(kv.Key) {
			return
		}
		if e := t.byPrefix[string(kv.Key[:n])]; e != nil && e.census != nil {
			e.census.note(kv.Key, size)
		}
	}
}

// Applied counts an applied write. Every member calls it for the writes of all members, and
// therefore knows how much of a rate is in use.
func (l *Limits) Applied(r *pb.InternalRaftRequest) {
	t := l.table.Load()
	if t == nil {
		return
	}
	for _, e := range t.limiting(r, r.Header.GetUsername()) {
		e.writes.add(-1)
	}
}

// Write blocks until r may be proposed, and reserves the space that it needs. The caller must call release
// when r has been applied or has failed. user and address identify the sender of r. The error is a *FullError,
// a *RateError or the error of ctx.
func (l *Limits) Write(ctx context.Context, r *pb.InternalRaftRequest, user string, address func() string) (release func(), err error) {
	t := l.table.Load()
	if t == nil || l.suspended() {
		return func() {}, nil
	}
	undo := make([]func(), 0, 4)
	release = func() {
		for _, f := range undo {
			f()
		}
	}
	from := sender{user, address}
	for _, e := range t.limiting(r, user) {
		if err := l.pass(ctx, e, e.writes, int64(r.SizeVT()), from); err != nil {
			release()
			return nil, err
		}
		// Both pass and Applied charge the write to the rate, so release refunds one of the charges.
		undo = append(undo, func() { e.writes.add(1) })
	}
	if t = l.table.Load(); t == nil { // the limits may have changed while the request was waiting
		return release, nil
	}
	for _, e := range t.limiting(r, user) {
		if e.census == nil {
			continue
		}
		reserved, err := e.census.reserve(e.limit, r)
		if err != nil {
			e.history.refuse(from)
			release()
			return nil, err
		}
		if reserved != nil {
			undo = append(undo, func() { e.census.release(reserved) })
		}
	}
	return release, nil
}

// Range is a range of keys, encoded as in range requests.
type Range struct{ Key, End []byte }

// Read blocks until a read of ranges may start. The error is a *RateError or the error of ctx.
func (l *Limits) Read(ctx context.Context, ranges []Range, user string, address func() string) error {
	t := l.table.Load()
	if t == nil || l.suspended() {
		return nil
	}
	var entries []*entry
	for _, r := range ranges {
		entries = t.overlapping(entries, r.Key, r.End)
	}
	if e := t.byUser[user]; e != nil {
		entries = append(entries, e)
	}
	for _, e := range entries {
		if err := l.pass(ctx, e, e.reads, 0, sender{user, address}); err != nil {
			return err
		}
	}
	return nil
}

// pass blocks until the rate allows a request of size bytes. If that takes too long, it returns a
// *RateError shortly before the deadline of ctx, so that the client still receives the error.
func (l *Limits) pass(ctx context.Context, e *entry, r *rate, size int64, from sender) error {
	if r.perSecond.Load() == 0 {
		return nil
	}
	until, cancel := ctx, func() {}
	if deadline, ok := ctx.Deadline(); ok {
		until, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerMargin, time.Until(deadline)/5)))
	}
	defer cancel()
	size += requestBytes
	queued := false
	err := r.pass(until, func() error {
		queued = true
		e.history.wait(from)
		if l.waitingBytes.Add(size) > maxWaitingBytes {
			return errCrowded
		}
		return nil
	})
	if queued {
		e.history.waiting.Add(-1)
		l.waitingBytes.Add(-size)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	e.history.refuse(from)
	return &RateError{Limit: e.limit, Read: r == e.reads, Crowded: errors.Is(err, errCrowded)}
}

// answerMargin is how long before its deadline a waiting request is refused, so that the error
// still reaches the client.
const answerMargin = 100 * time.Millisecond

var errCrowded = errors.New("too many requests wait")
