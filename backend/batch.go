package backend

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// pending is one of the two batches of the pipeline. It contains the effects of log entries. An
// entry is sealed when Batch.Commit has been called for it.
//
// Invariants:
//   - Only the apply goroutine appends to run and ops, and only while the batch is open.
//   - Sealed entries come first in run and ops. sealedRows and sealedOps are the numbers of their
//     rows and operations. Only these are committed, so every transaction ends at the end of an
//     entry.
type pending struct {
	run        *run
	ops        []Op
	sealedRows int
	sealedOps  int
	bytes      int64  // size of all keys and values, including those of an entry that is not sealed yet
	sealedSize int64  // size of the keys and values of sealed entries
	entries    int    // number of sealed entries
	index      uint64 // of the last sealed entry
	term       uint64 // of the last sealed entry
	annotation Op     // of the last sealed entry that has one
	// done is closed when the batch is durable or has been dropped.
	done     chan struct{}
	err      error // valid after done is closed: nil if the batch is durable
	finished bool  // done is closed
}

func newPending() *pending {
	return &pending{run: newRun(), done: make(chan struct{})}
}

func (p *pending) finishLocked(err error) {
	if !p.finished {
		p.finished, p.err = true, err
		close(p.done)
	}
}

// sealedCount returns the number of sealed operations. Between two entries, all operations are sealed.
func (p *pending) sealedCount() int { return p.sealedRows + p.sealedOps }

// Batch collects the effects of one log entry, from Begin to Commit. Only the apply goroutine may
// use it, and not after Commit.
type Batch struct {
	p          *pipeline
	target     *pending
	sealed     bool
	annotation Op
}

// Put sets a key in any bucket except Key. It takes ownership of key and value. Views do not see
// the change until it is committed to the file.
func (t *Batch) Put(bucket schema.Bucket, key, value []byte) {
	t.op(Op{Bucket: bucket, Key: key, Value: value})
}

// Delete removes a key from any bucket except Key. It takes ownership of key.
func (t *Batch) Delete(bucket schema.Bucket, key []byte) {
	t.op(Op{Bucket: bucket, Key: key, Delete: true})
}

// Annotate sets a key in the bucket Upkeep that nearly every entry changes. Like the index of the entry, it is written
// once for each commit, after all other operations, and does not count towards the size of a batch. All calls must
// name the same key. Annotate takes ownership of value.
func (t *Batch) Annotate(key, value []byte) {
	t.mustBeOpen()
	t.annotation = Op{Bucket: schema.Upkeep, Key: key, Value: value}
}

func (t *Batch) op(o Op) {
	t.mustBeOpen()
	if o.Bucket == schema.Key || o.Bucket >= schema.BucketCount || len(o.Key) == 0 {
		panic(fmt.Sprintf("backend: invalid operation on bucket %d, key %q", o.Bucket, o.Key))
	}
	t.target.ops = append(t.target.ops, o)
	t.target.bytes += int64(len(o.Key) + len(o.Value))
}

// Append adds a revision to bucket Key. It takes ownership of key and value. Views taken after the
// call see the revision.
//
// Keys must be revision keys, in strictly ascending order over the lifetime of the backend.
// Anything else is a bug in the caller. Append then panics, before the key can reach the disk.
func (t *Batch) Append(key, value []byte) {
	t.mustBeOpen()
	main, sub, _, ok := schema.ParseRevision(key)
	last := &t.p.lastAppended
	if !ok || main < last.main || main == last.main && sub <= last.sub {
		panic(fmt.Sprintf("backend: revision key %x appended after %x_%x", key, last.main, last.sub))
	}
	last.main, last.sub = main, sub
	if value == nil {
		value = []byte{} // nil would mean that the key does not exist
	}
	t.target.run.append(main, sub, key, value)
	t.target.bytes += int64(len(key) + len(value))
}

// Commit ends the log entry with the given index and term, and returns at once. The effects are
// written to the file later, in one transaction with those of other entries. This transaction also
// records the index and term of its last entry. If index is 0, the recorded index and term do not
// change.
func (t *Batch) Commit(index, term uint64) {
	t.mustBeOpen()
	t.sealed = true
	t.p.seal(t.target, index, term, t.annotation)
}

func (t *Batch) mustBeOpen() {
	if t.sealed {
		panic("backend: batch used after Commit")
	}
}

// row is one revision in a run. It contains the revision in decoded form, so that a search need
// not read the keys, which are elsewhere in memory.
type row struct {
	main, sub  uint64
	key, value []byte
}

func (r *row) before(main, sub uint64) bool {
	return r.main < main || r.main == main && r.sub < sub
}

const rowsPerBlock = 256

type rowBlock [rowsPerBlock]row

// run is an append-only list of revisions in ascending order. One goroutine appends to it. Any
// number of goroutines may read it without locks.
//
// Invariants:
//   - Rows are only added. Once length includes a row, the row never changes.
//   - A block is added to the directory before length includes its first row. A reader that loads
//     length first and the directory second therefore finds every row.
type run struct {
	directory atomic.Pointer[[]*rowBlock]
	length    atomic.Int64
}

func newRun() *run {
	r := &run{}
	r.directory.Store(&[]*rowBlock{})
	return r
}

func (r *run) len() int { return int(r.length.Load()) }

func (r *run) append(main, sub uint64, key, value []byte) {
	n := int(r.length.Load())
	blocks := *r.directory.Load()
	if n == len(blocks)*rowsPerBlock {
		blocks = append(slices.Clip(blocks), new(rowBlock))
		r.directory.Store(&blocks)
	}
	blocks[n/rowsPerBlock][n%rowsPerBlock] = row{main, sub, key, value}
	r.length.Store(int64(n + 1))
}

// rows contains the rows that a run had at one moment. Rows that are added later do not appear in
// it.
type rows struct {
	blocks []*rowBlock
	length int
}

func (r *run) rows() rows {
	if r == nil {
		return rows{}
	}
	n := r.len()
	return rows{*r.directory.Load(), n}
}

func (s rows) at(i int) *row { return &s.blocks[i/rowsPerBlock][i%rowsPerBlock] }

// get returns the value of a revision key. Most entries write one revision, so the position of a
// row is usually the distance between its main revision and that of the first row. get tries that
// position before it searches.
func (s rows) get(main, sub uint64, key []byte) (value []byte, found bool) {
	if s.length == 0 || main < s.at(0).main {
		return nil, false
	}
	i := main - s.at(0).main
	if i >= uint64(s.length) || s.at(int(i)).main != main || s.at(int(i)).sub != sub {
		i = uint64(sort.Search(s.length, func(i int) bool { return !s.at(i).before(main, sub) }))
	}
	if i == uint64(s.length) || !bytes.Equal(s.at(int(i)).key, key) {
		return nil, false
	}
	return s.at(int(i)).value, true
}

// scan calls fn for the keys in [start,end). If end is nil, there is no upper bound.
func (s rows) scan(start, end []byte, fn func(k, v []byte) error) error {
	from := sort.Search(s.length, func(i int) bool { return bytes.Compare(s.at(i).key, start) >= 0 })
	for i := from; i < s.length; i++ {
		r := s.at(i)
		if end != nil && bytes.Compare(r.key, end) >= 0 {
			return nil
		}
		if err := fn(r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}
