package times

import (
	"bytes"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

const (
	chunkSpans = 256
	// The numbers of chunks that are kept of level 0, and of each other level.
	exactChunks, coarseChunks = 64, 4
)

// Entry describes an applied log entry.
type Entry struct {
	Index, Term uint64
	// Stamp is the second in the stamp of the entry, or 0 if it has none.
	Stamp int64
	// Before and After are the revisions of the store before and after the entry.
	Before, After int64
	// IsForeign means that the entry has replaced the pairs with some that may come from another history.
	IsForeign bool
}

// Record has the times of a store, and keeps them in its database. Only the apply goroutine changes it. Any goroutine
// may read it.
type Record struct {
	mu sync.RWMutex
	state
}

type state struct {
	// chunks have all spans but the newest, oldest first. Their levels descend. A span in a chunk never changes.
	chunks  []chunk
	head    head
	current int64
	// repairs remove from the database what load has discarded. They are written with the next entry.
	repairs []backend.Op
}

// chunk is a sequence of spans that is stored under one key. It is not empty.
type chunk struct {
	level int // how often its spans were merged
	spans []Span
}

// head is the part of a record that changes with each entry.
type head struct {
	index, term uint64 // of the last entry; 0 until the first stamp
	second      int64  // its time, or 0 if it has none
	foreign     int64  // see Table
	newest      Span   // zero if there is none
}

// Load replaces the times with those in a database, whose store is at revision current.
func (r *Record) Load(scan revision.Scan, current int64) error {
	loaded, err := load(scan, current)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = loaded
	return err
}

// Adopt replaces the times with those of draft, which must not be used afterwards.
func (r *Record) Adopt(draft *Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = draft.state
}

// Add records the time of an entry, in the batch of this entry. It must be called for every entry, because Load takes a
// gap for the work of another program.
func (r *Record) Add(batch *backend.Batch, e Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ops, changed := r.add(e)
	for _, op := range ops {
		if op.Delete {
			batch.Delete(op.Bucket, op.Key)
		} else {
			batch.Put(op.Bucket, op.Key, op.Value)
		}
	}
	if changed {
		batch.Annotate(headKey, r.head.encode())
	}
}

// HasStamp reports whether the leader of a term has dated the last entry.
func (r *Record) HasStamp(term uint64) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.head.term == term && r.head.second != 0
}

// Table returns the spans that end after a revision.
func (r *Record) Table(after int64) Table {
	r.mu.RLock()
	s := state{chunks: slices.Clone(r.chunks), head: r.head, current: r.current}
	r.mu.RUnlock()
	return s.table(after)
}

// Read returns the times in a database, whose store is at revision current.
func Read(scan revision.Scan, current int64) (Table, error) {
	s, err := load(scan, current)
	return s.table(0), err
}

// Restored returns the writes that continue the times in a database after a restore. They remove the times of the
// revisions above e.Before, which may be used again, and record e, the last entry of the restored database.
func Restored(scan revision.Scan, e Entry) ([]backend.Op, error) {
	s, err := load(scan, e.Before)
	if err != nil {
		return nil, err
	}
	s.head.second = 0 // the log may start again
	ops, changed := s.add(e)
	if changed {
		ops = append(ops, backend.Op{Bucket: schema.Upkeep, Key: headKey, Value: s.head.encode()})
	}
	return ops, nil
}

// Continued returns the writes that add later times to a database, whose own end at revision current. Each of them is a
// result of [Table.Encode]. They may overlap.
func Continued(scan revision.Scan, current int64, later [][]byte) ([]backend.Op, error) {
	s, err := load(scan, current)
	if err != nil {
		return nil, err
	}
	ops, h := s.repairs, &s.head
	hasHead := h.index != 0
	if h.index, h.term, err = appliedEntry(scan); err != nil {
		return nil, err
	}
	for _, encoded := range later {
		_, spans := decode(encoded, 1)
		for _, span := range spans {
			if span.From == span.To {
				span.First = max(span.First, current+1)
			}
			if current < span.First && span.First <= span.Last {
				ops = appendReplacing(ops, s.push(span))
				current = span.Last
			}
		}
	}
	if hasHead || h.newest != (Span{}) {
		ops = append(ops, backend.Op{Bucket: schema.Upkeep, Key: headKey, Value: h.encode()})
	}
	return ops, nil
}

// appendReplacing appends writes, and drops one that the next overwrites. Otherwise, each span would keep a copy of its
// chunk in memory.
func appendReplacing(ops, more []backend.Op) []backend.Op {
	if n := len(ops); n > 0 && len(more) > 0 && bytes.Equal(ops[n-1].Key, more[0].Key) {
		ops = ops[:n-1]
	}
	return append(ops, more...)
}

func (s *state) table(after int64) Table {
	t := Table{Current: s.current, foreign: s.head.foreign}
	for _, c := range s.chunks {
		if c.spans[len(c.spans)-1].Last > after {
			t.Spans = append(t.Spans, c.spans...)
		}
	}
	t.Spans = append(t.Spans, s.head.newest)
	t.Spans = slices.DeleteFunc(t.Spans, func(s Span) bool { return s.Last <= max(after, 0) })
	return t
}

// add returns the writes of chunks for an entry, and whether the head must be written.
func (s *state) add(e Entry) (ops []backend.Op, changed bool) {
	ops, s.repairs = s.repairs, nil
	s.current = e.After
	h := &s.head
	second := e.Stamp
	if second == 0 && e.Index == h.index+1 && e.Term == h.term {
		second = h.second
	}
	if second == 0 && h.index == 0 {
		return ops, false
	}
	h.index, h.term, h.second = e.Index, e.Term, second
	if e.IsForeign {
		h.foreign = e.After
	}
	if e.After != e.Before && second != 0 {
		ops = append(ops, s.push(Span{First: e.Before + 1, Last: e.After, From: second, To: second})...)
	}
	return ops, true
}

// push makes a span the newest one, or the end of it, and returns the writes of chunks for this.
func (s *state) push(span Span) (ops []backend.Op) {
	newest := &s.head.newest
	if newest.Last+1 == span.First && newest.To == span.From && span.From == span.To {
		newest.Last = span.Last
		return nil
	}
	if *newest != (Span{}) {
		ops = s.keep(*newest)
	}
	*newest = span
	return ops
}

// keep adds a span to the chunks, and returns the writes for this.
func (s *state) keep(span Span) (ops []backend.Op) {
	if n := len(s.chunks); n == 0 || s.chunks[n-1].level > 0 || len(s.chunks[n-1].spans) >= chunkSpans {
		s.chunks = append(s.chunks, chunk{})
		ops = s.coarsen()
	}
	last := &s.chunks[len(s.chunks)-1]
	last.spans = append(last.spans, span)
	return append(ops, last.put())
}

// coarsen merges the two oldest chunks of each level that has too many, and returns the writes for this.
func (s *state) coarsen() (ops []backend.Op) {
	for level, most := 0, exactChunks; ; level, most = level+1, coarseChunks {
		i := slices.IndexFunc(s.chunks, func(c chunk) bool { return c.level == level })
		if i+most >= len(s.chunks) || s.chunks[i+most].level != level {
			return ops
		}
		older, newer := s.chunks[i], s.chunks[i+1]
		merged := chunk{level + 1, Halve(slices.Concat(older.spans, newer.spans))}
		s.chunks = slices.Replace(s.chunks, i, i+2, merged)
		ops = append(ops, deletion(older.key()), deletion(newer.key()), merged.put())
	}
}

// Halve merges spans in pairs. Two spans cannot be merged across revisions without a time, or if the clock was set back
// between them. The older one then becomes unknown.
func Halve(spans []Span) []Span {
	merged := make([]Span, 0, (len(spans)+1)/2)
	for pair := range slices.Chunk(spans, 2) {
		older, newer := pair[0], pair[len(pair)-1]
		if older.Last+1 == newer.First && older.To <= newer.From {
			newer.First, newer.From = older.First, older.From
		}
		merged = append(merged, newer)
	}
	return merged
}
