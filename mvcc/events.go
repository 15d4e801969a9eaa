package mvcc

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// eventsBytes limits the history that Events holds in memory. Only the last revision may exceed it, because Events
// never splits a revision.
const eventsBytes = 8 << 20

// Events calls fn for each revision at or above startRev that has changes, oldest first. It passes at most maxRevs
// revisions to fn, and fewer if they are large, but never splits a revision. next is the revision from which another
// call can continue. It is above the store's revision if there are no more changes.
//
// If fn returns an error, Events stops, and returns the error and the revision for which fn failed. If startRev is
// below the compacted revision, the error is ErrCompacted.
//
// The event of a put has the complete KV, and that of a deletion only key and mod revision. fn may keep the events, and
// may use the store.
func (s *Store) Events(startRev int64, maxRevs int, fn func(rev int64, events []*mvccpb.Event) error) (next int64, err error) {
	revs, next, err := s.history(max(startRev, 0), maxRevs)
	if err != nil {
		return startRev, err
	}
	for _, r := range revs {
		if err := fn(r.rev, r.events); err != nil {
			return r.rev, err
		}
	}
	return next, nil
}

// revisionEvents holds the changes of one revision.
type revisionEvents struct {
	rev    int64
	events []*mvccpb.Event
}

func (s *Store) history(from int64, maxRevs int) (revs []revisionEvents, next int64, err error) {
	if err := s.beginRead(); err != nil {
		return nil, from, err
	}
	defer s.gate.RUnlock()
	next = s.Revision() + 1
	if from >= next {
		return nil, from, nil
	}
	// Take the view before checking for a compaction. Otherwise a compaction could delete changes between the two
	// steps.
	view := s.view()
	defer view.Close()
	if from < s.CompactRevision() {
		return nil, from, ErrCompacted
	}
	size, h := 0, newHistoryReader(from, next-1)
	err = view.chunk(h, false, func(r record) error {
		if len(r.v) == 0 {
			return nil // not a change: restoring with --bump-revision adds an empty entry
		}
		if n := len(revs); n == 0 || revs[n-1].rev != r.rev.Main {
			if n == maxRevs || size > eventsBytes {
				next = r.rev.Main
				return errStop
			}
			revs = append(revs, revisionEvents{rev: r.rev.Main})
		}
		size += len(r.v)
		event, err := makeEvent(r.rev, r.deletion, bytes.Clone(r.v))
		last := &revs[len(revs)-1]
		last.events = append(last.events, event)
		return err
	})
	if last := len(revs) - 1; last > 0 && errors.Is(err, ErrCorrupt) {
		return revs[:last], revs[last].rev, nil // the last revision may be incomplete; the next call gets the error
	}
	if err != nil {
		return nil, from, err
	}
	return revs, next, nil
}

func makeEvent(rev revision.Revision, deletion bool, v []byte) (*mvccpb.Event, error) {
	kv := &mvccpb.KeyValue{}
	if err := kv.UnmarshalVTUnsafe(v); err != nil {
		return nil, fmt.Errorf("%w: revision %v: %w", ErrCorrupt, rev, err)
	}
	if deletion {
		kv.ModRevision = rev.Main
		return &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: kv}, nil
	}
	return &mvccpb.Event{Type: mvccpb.Event_PUT, Kv: kv}, nil
}
