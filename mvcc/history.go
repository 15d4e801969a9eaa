package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// record is an entry of bucket `key`. k and v refer to the memory of the view or the file that it was read from.
type record struct {
	k, v     []byte
	rev      revision.Revision
	deletion bool
	crc      uint32 // the CRC-32C of v if a check has computed it, or else 0
}

func parseRecord(k, v []byte) (record, error) {
	rev, deletion, err := revision.ParseKey(k)
	if err != nil {
		return record{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return record{k: k, v: v, rev: rev, deletion: deletion}, nil
}

// historyReader reads a range of revisions in chunks, oldest first. Each chunk may come from another view. While a view
// is open, the file cannot reuse its pages, so a long read takes a new view for each chunk.
type historyReader struct {
	next, end []byte // keys in bucket `key`; [next, end) remains to be read
	nextRev   int64  // main revision of next
	lastRev   int64  // last main revision to read
	done      bool
	ahead     *backend.Prefetcher // may be nil; see prefetch
}

// newHistoryReader returns a reader of the revisions in [from, to].
func newHistoryReader(from, to int64) *historyReader {
	return &historyReader{next: revision.Start(from), end: revision.Start(to + 1), nextRev: from, lastRev: to}
}

// prefetch loads the pages of a long read in advance, until stop is called. If only is not nil, the read needs just
// these revisions.
func (h *historyReader) prefetch(only *index.Set) (stop func()) {
	h.ahead = &backend.Prefetcher{Wanted: func(low, high []byte) bool {
		return bytes.Compare(low, h.end) < 0 && (only == nil || mayHave(only, low, high))
	}}
	return h.ahead.Close
}

// mayHave reports whether a set has a revision of the transactions from the key low up to the key high, which may be
// nil.
func mayHave(set *index.Set, low, high []byte) bool {
	from, _, lowErr := revision.ParseKey(low)
	to, _, highErr := revision.ParseKey(high)
	if lowErr != nil || highErr != nil {
		return true
	}
	next, found := set.Next(revision.Revision{Main: from.Main - 1, Sub: math.MaxInt32})
	return found && next.Main <= to.Main
}

// viewScan is View.Scan, or View.ScanValues for callers that read whole values.
type viewScan func(view *backend.View, start, end []byte, fn func(k, v []byte) error) error

// chunk calls fn for the remaining records. To end the chunk, fn returns errStop; the next chunk then starts with the
// same record. If chunk reaches the end of the range, it sets done.
func (h *historyReader) chunk(view *backend.View, scan viewScan, fn func(record) error) error {
	if h.ahead != nil {
		view.Prefetch(h.ahead)
	}
	err := scan(view, h.next, h.end, func(k, v []byte) error {
		r, err := parseRecord(k, v)
		if err != nil {
			view.ReportDamage(err)
			return err
		}
		if err = fn(r); err == errStop {
			h.next, h.nextRev = append(h.next[:0], k...), r.rev.Main
		}
		return err
	})
	if err == errStop {
		return nil
	}
	h.done = err == nil
	return err
}

// ErrReplaced is returned by a walk through the history if the store was replaced in the meantime. A hash then
// starts again with the new content.
var ErrReplaced = errors.New("mvcc: the store was replaced")

// historyWalk reads a range of revisions at the pace of background work.
type historyWalk struct {
	*historyReader
	content int64 // Store.content at the start
	// values is set if visit reads whole values. They are then checked, but damage is only reported to the backend: the
	// hash of a damaged history must differ from that of the other members, as in etcd.
	values bool
	// sizes bounds the total cost of the records in one chunk. The walk holds Store.gate while it reads a chunk, so
	// large chunks would delay Store.Replace.
	sizes pace.Sizes
	visit func(record) (cost int, err error)
	// afterChunk is called after each chunk, when the walk holds no lock and no view.
	afterChunk func() error
}

// walkHistory runs w to its end. It returns ErrReplaced, the error of ctx, or the first error of w's functions.
func (s *Store) walkHistory(ctx context.Context, w *historyWalk) error {
	job := s.cfg.Pace.Start(w.sizes)
	defer job.Close()
	defer w.prefetch(nil)()
	for first := int64(0); ; {
		if err := s.walkChunk(job, w); err != nil {
			return err
		}
		if err := w.afterChunk(); err != nil || w.done {
			return err
		}
		first = cmp.Or(first, w.nextRev)
		job.Progress(float64(w.nextRev-first) / float64(w.lastRev+1-first))
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

func (s *Store) walkChunk(job *pace.Job, w *historyWalk) error {
	if err := s.beginRead(); err != nil {
		return err
	}
	defer s.gate.RUnlock()
	if w.content != s.content {
		return ErrReplaced
	}
	view := s.view()
	defer view.Close()
	left := job.Size()
	visit := func(r record) error {
		if left <= 0 {
			return errStop
		}
		cost, err := w.visit(r)
		left -= cost
		return err
	}
	if w.values {
		return view.chunk(w.historyReader, true, visit)
	}
	return w.chunk(view.View, (*backend.View).Scan, visit)
}
