package backend

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// touch identifies a key that was changed.
type touch struct {
	bucket schema.Bucket
	key    string
}

func (t touch) compare(other touch) int {
	return cmp.Or(cmp.Compare(t.bucket, other.bucket), strings.Compare(t.key, other.key))
}

// journal records which keys change while a copy of the file is being made, so that keys that have
// already been copied can be copied again. It may record too many keys, but never too few.
//
// Copying a chunk consists of four steps: call reading(), open a transaction, copy from it, and
// call reached(). When a commit is durable, the committer calls record(). No change is missed:
//
//   - If the commit was durable before the transaction was opened, the chunk contains the new values.
//   - Otherwise, record() is called after reading(). Until reached() is called, record() records all
//     changed keys. Later, it records the changed keys that are already in the copy, including
//     those of this chunk.
//
// Appended revisions need not be recorded. They are greater than all keys that have been copied, so
// the copy will still reach them.
type journal struct {
	ending atomic.Bool // the last step of a defragmentation is near

	mu struct {
		sync.Mutex
		touched map[touch]struct{}
		// recorded is the state after the last transaction that was recorded.
		recorded version
		// backlog is the number of keys that were taken from the journal and are yet to be copied again.
		backlog int
		// limit is the last key of bucket Key whose changes are recorded. If it is empty, no changes
		// of bucket Key are recorded. Changes of other buckets are always recorded.
		limit string
		// everything is set while a chunk is being copied. All changes are then recorded, whatever the limit.
		everything bool
		// drop is set when the state has been replaced, which makes a copy of the old state useless.
		drop error
	}
}

// journals contains the journals of all copies in progress.
type journals struct {
	mu   sync.Mutex
	list []*journal
}

func (s *journals) add(j *journal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, j)
}

func (s *journals) remove(j *journal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(other *journal) bool { return other == j })
}

func (s *journals) full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.list, (*journal).full)
}

// each calls fn for every journal. fn must not block.
func (s *journals) each(fn func(*journal)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.list {
		fn(j)
	}
}

func newJournal() *journal {
	j := &journal{}
	j.mu.touched = map[touch]struct{}{}
	return j
}

// record records the changes of a durable transaction. It is called by the committer.
func (j *journal) record(small []Op, job *job, after version) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.recorded = after
	for _, o := range small {
		j.recordLocked(o)
	}
	for _, w := range job.background {
		for _, o := range w.ops {
			j.recordLocked(o)
		}
	}
}

func (j *journal) recordLocked(o Op) {
	if o.Bucket == schema.Key && !j.mu.everything && string(o.Key) > j.mu.limit {
		return
	}
	j.mu.touched[touch{o.Bucket, string(o.Key)}] = struct{}{}
}

// reading starts a chunk: the journal records all changes until reached is called. The transaction
// from which the chunk is copied must be opened after the call of reading.
func (j *journal) reading() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.everything = true
}

// reached ends a chunk: all revisions up to the given key have been copied. Later revisions will be
// copied anyway, so their changes are no longer recorded. backlog is the number of changed keys
// that must be copied again.
func (j *journal) reached(key []byte, backlog int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.limit, j.mu.everything, j.mu.backlog = string(key), false, backlog
}

// mostTouched is the number of changed keys, about 30 MiB, at which compactions have to wait for the copy.
// Before the last step of a defragmentation, which blocks commits, the limit is lastTouched.
const mostTouched, lastTouched = 250_000, 10_000

// waiting returns the number of keys that have to be copied again.
func (j *journal) waiting() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.mu.touched) + j.mu.backlog
}

func (j *journal) full() bool {
	waiting := j.waiting()
	return waiting >= mostTouched || waiting >= lastTouched && j.ending.Load()
}

// take empties the journal. It returns the sorted changed keys, and the state up to which they are complete.
// The caller must open a transaction after the call and read the keys from it: that transaction contains all recorded
// commits.
func (j *journal) take() (changed []touch, upTo version) {
	j.mu.Lock()
	touched, upTo := j.mu.touched, j.mu.recorded
	j.mu.touched = map[touch]struct{}{}
	j.mu.Unlock()
	return slices.SortedFunc(maps.Keys(touched), touch.compare), upTo
}

// drop makes the copy fail with the given error, because the state was replaced. It is called by the committer.
func (j *journal) drop(why error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.drop = why
}

// dropped returns the error passed to drop, if any. The copier checks it after every chunk, because
// the transaction of the chunk may already have read the new state.
func (j *journal) dropped() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.drop
}
