package mvcc

import (
	"context"
	"fmt"
)

// entriesBytes is the approximate number of bytes that Entries copies before it closes its view.
const entriesBytes = 1 << 20

// Entries calls fn for each change with a revision in (after, to], in ascending order. k and v are the key and the
// value in bucket `key`, exactly as stored. They are valid only during the call. Entries works in chunks, and holds no
// lock and no view while fn runs, so fn may be slow.
//
// Entries returns ErrCompacted if a compaction has reached revisions that remain to be read, because it may have
// deleted some of their changes. It returns ErrFutureRevision if the interval ends after the current revision. Other
// errors are those of fn and ctx.
func (s *Store) Entries(ctx context.Context, after, to int64, fn func(k, v []byte) error) error {
	if to > s.Revision() {
		return ErrFutureRevision
	}
	var chunk entriesChunk
	h := newHistoryReader(max(after, 0)+1, to)
	defer h.prefetch(nil)()
	for !h.done {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if err := chunk.read(s, h); err != nil {
			return err
		}
		for rest, i := chunk.bytes, 0; i < len(chunk.lengths); i += 2 {
			k, v := chunk.lengths[i], chunk.lengths[i+1]
			if err := fn(rest[:k], rest[k:k+v]); err != nil {
				return err
			}
			rest = rest[k+v:]
		}
	}
	return nil
}

// entriesChunk is a copy of some consecutive changes.
type entriesChunk struct {
	bytes   []byte
	lengths []int // of the first key, its value, the second key, its value, ...
}

// read replaces the content of p with the next chunk of h.
func (p *entriesChunk) read(s *Store, h *historyReader) error {
	if err := s.beginRead(); err != nil {
		return err
	}
	defer s.gate.RUnlock()
	// Take the view before checking for a compaction. Otherwise a compaction could delete changes between the two
	// steps.
	view := s.view()
	defer view.Close()
	if h.nextRev <= s.CompactRevision() {
		return ErrCompacted
	}
	p.bytes, p.lengths = p.bytes[:0], p.lengths[:0]
	err := view.chunk(h, false, func(r record) error {
		if len(p.bytes) >= entriesBytes {
			return errStop
		}
		p.bytes = append(append(p.bytes, r.k...), r.v...)
		p.lengths = append(p.lengths, len(r.k), len(r.v))
		return nil
	})
	if err != nil {
		return fmt.Errorf("reading the history: %w", err)
	}
	return nil
}
