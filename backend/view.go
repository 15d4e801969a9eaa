package backend

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// readState is the state that readers search. It has three parts: the file, the revisions of the
// batch that is being committed, and those of the open batch. A readState never changes; it is
// replaced by a new one.
type readState struct {
	shared     *sharedTx
	committing *run // nil if no batch is frozen
	open       *run
}

// View is a consistent view of the state at one moment: the file, the batch that is being
// committed, and the open batch. Several goroutines may use a view at the same time. A view holds
// no lock that others need.
//
// A view must be closed. While it is open, the pages that it can see are not reused, so the file may grow.
type View struct {
	b          *Backend
	shared     *sharedTx // nil if the backend is closed
	committing rows
	open       rows
	ahead      *Prefetcher // may be nil
	closed     atomic.Bool
	getFailed  atomic.Bool // see ReportDamage
}

// View returns a view of the current state. It never blocks. After Close of the backend, the view
// is empty and its Err method returns ErrClosed.
func (b *Backend) View() *View {
	for {
		s := b.state.Load()
		if s == nil {
			return &View{b: b}
		}
		// This fails if the sharedTx was released meanwhile. b.state has then been replaced, so try again.
		if s.shared.tryRef() {
			b.views.Add(1)
			return &View{b: b, shared: s.shared, committing: s.committing.rows(), open: s.open.rows()}
		}
	}
}

// Err returns ErrClosed if the view was taken after the backend was closed.
func (v *View) Err() error {
	if v.shared == nil {
		return ErrClosed
	}
	return nil
}

// Close releases the view. The bytes returned by Get and Scan are invalid from then on.
func (v *View) Close() {
	if v.closed.Swap(true) {
		panic("backend: View closed twice")
	}
	if v.shared != nil {
		v.b.views.Add(-1)
		v.shared.unref()
	}
}

func (v *View) mustBeOpen() {
	if v.closed.Load() {
		panic("backend: View used after Close")
	}
}

// Get returns the value of a revision key in bucket Key, or nil if the key does not exist. The
// bytes are valid until Close and must not be changed.
func (v *View) Get(key []byte) []byte {
	v.mustBeOpen()
	if v.shared == nil {
		return nil
	}
	if value, found := v.unwritten(key); found {
		return value
	}
	v.b.cold.Load(v.shared.buckets[schema.Key], v.shared.file, key)
	value, err := v.shared.lookUp(key)
	if errors.Is(err, dbfile.ErrReadFailed) {
		v.getFailed.Store(true)
	}
	return value
}

// unwritten returns the value of a revision key in one of the two batches.
func (v *View) unwritten(key []byte) (value []byte, found bool) {
	main, sub, _, ok := schema.ParseRevision(key)
	if !ok {
		return nil, false
	}
	if value, found := v.open.get(main, sub, key); found {
		return value, true
	}
	return v.committing.get(main, sub, key)
}

// fewestSearched is the number of keys from which boltfile.FindAll is faster than a search for each key.
const fewestSearched = 3

// GetAll sets values[i] to the result of Get for keys[i]. It is faster for many keys in ascending order.
func (v *View) GetAll(keys, values [][]byte) {
	v.mustBeOpen()
	clear(values)
	if v.shared == nil {
		return
	}
	inFile := len(keys) // the batches have the newest revisions, so their keys come last
	for ; inFile > 0; inFile-- {
		if values[inFile-1], _ = v.unwritten(keys[inFile-1]); values[inFile-1] == nil {
			break
		}
	}
	if inFile >= fewestSearched {
		revisions, keys, values := v.shared.buckets[schema.Key], keys[:inFile], values[:inFile]
		v.b.cold.Load(revisions, v.shared.file, keys...)
		if dbfile.Catch(func() error { boltfile.FindAll(revisions, keys, values); return nil }) != nil {
			clear(values) // Get records the fault, if it meets it too
		}
	}
	for i, key := range keys {
		if values[i] == nil {
			values[i] = v.Get(key)
		}
	}
}

// Scan calls fn for the keys of bucket Key in [start,end), in ascending order. If end is nil, there
// is no upper bound. Keys and values are valid until Close. If fn returns an error, Scan stops and
// returns that error.
func (v *View) Scan(start, end []byte, fn func(k, v []byte) error) error {
	return v.scan(false, start, end, fn)
}

// ScanValues is like Scan, but for functions that read whole values. It reads large values ahead,
// instead of one page per page fault.
func (v *View) ScanValues(start, end []byte, fn func(k, v []byte) error) error {
	return v.scan(true, start, end, fn)
}

// Prefetch makes Scan and ScanValues use p, which may be nil. Only one goroutine may use the view from then on.
func (v *View) Prefetch(p *Prefetcher) { v.ahead = p }

func (v *View) scan(values bool, start, end []byte, fn func(k, v []byte) error) error {
	v.mustBeOpen()
	if v.shared == nil {
		return ErrClosed
	}
	revisions := v.shared.buckets[schema.Key]
	ahead := dbfile.ReadAhead{File: v.shared.file, Values: values, Leaves: v.ahead}
	err := v.shared.guard(schema.Key, func() error { return dbfile.Scan(revisions, ahead, start, end, fn) })
	if err != nil {
		return err
	}
	if err := v.committing.scan(start, end, fn); err != nil {
		return err
	}
	return v.open.scan(start, end, fn)
}

// ScanBucket is like Scan, but works on any bucket. It returns only keys that are committed to the
// file. To include the latest changes, call Flush before taking the view.
func (v *View) ScanBucket(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error {
	v.mustBeOpen()
	if v.shared == nil {
		return ErrClosed
	}
	return v.shared.scan(bucket, start, end, fn)
}

// Applied returns the applied index and term of the file, as of this view. The runs in memory may
// contain later entries.
func (v *View) Applied() (index, term uint64) {
	if v.shared == nil {
		return 0, 0
	}
	return v.shared.index, v.shared.term
}

// pin opens a private read transaction on the committed state, for long reads. The caller must
// release it with unref.
func (b *Backend) pin() (*sharedTx, error) {
	for {
		s := b.state.Load()
		if s == nil {
			return nil, ErrClosed
		}
		if s.shared.tryRef() {
			defer s.shared.unref()
			return s.shared.renew()
		}
	}
}

// pinLatest is like pin, but the transaction contains every entry that was applied before the call.
func (b *Backend) pinLatest(ctx context.Context) (*sharedTx, error) {
	for {
		last := b.replay.Load()
		if err := b.AwaitCommits(ctx, b.Flush); err != nil {
			return nil, err
		}
		shared, err := b.pin()
		if err != nil || b.replay.Load() == last {
			return shared, err
		}
		shared.unref() // another replay has begun, perhaps between the flush and the pin
	}
}

// AppliedView is a View that also has the changes to the small buckets that are not committed yet. So it shows these
// buckets as of one command in the log, however each member divides the log into commits.
type AppliedView struct {
	*View
	pending [][]Op // oldest first
}

// AppliedView returns a view with all that the apply goroutine has written so far. Only this goroutine may call it. It
// does not wait for a commit.
func (b *Backend) AppliedView() *AppliedView {
	p := b.pipeline
	p.mu.Lock()
	defer p.mu.Unlock()
	v := &AppliedView{View: b.View()}
	if p.mu.frozen != nil {
		v.pending = append(v.pending, p.mu.frozen.ops)
	}
	v.pending = append(v.pending, p.mu.open.ops)
	return v
}

// Each calls fn for each pair in a bucket other than Key, in no particular order.
func (v *AppliedView) Each(bucket schema.Bucket, fn func(k, v []byte)) error {
	changed := slices.DeleteFunc(slices.Concat(v.pending...), func(o Op) bool { return o.Bucket != bucket })
	changed = dbfile.LastOps(changed)
	for _, o := range changed {
		if !o.Delete {
			fn(o.Key, o.Value)
		}
	}
	return v.ScanBucket(bucket, nil, nil, func(k, v []byte) error {
		if _, found := slices.BinarySearchFunc(changed, Op{Bucket: bucket, Key: k}, dbfile.CompareOps); !found {
			fn(k, v)
		}
		return nil
	})
}
