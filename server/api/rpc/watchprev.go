package rpc

import (
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/server/budget"
)

// A small transaction can delete many large pairs. A watcher with prev_kv gets all of them, but this member may not have
// the memory for all at once. So if the previous pairs are large, the events are sent in pieces, and each piece waits for
// memory, like the response to a large range. Only watchers that allow fragments can get a revision in several pieces.

// sendWithPrev sends response i, whose events still lack their previous pairs. If the events of a revision need more memory
// than this member has for responses, it cancels the watcher.
func (w *watchStream) sendWithPrev(ready *readyResponses, i, n int) error {
	r := &ready.responses[i]
	for events := r.Events; len(events) > 0; {
		count, bytes := w.nextPiece(events, false)
		rev := r.Rev
		if count < len(events) {
			rev = events[count].Kv.ModRevision - 1 // the client may continue after the revision in the header
		}
		err := w.sendRevisions(r, events[:count], rev, bytes)
		if tooLarge := new(budget.TooLargeError); errors.As(err, &tooLarge) {
			return w.abort(ready, i, n, events[0].Kv.ModRevision, tooLarge)
		}
		if err != nil {
			return err
		}
		events = events[count:]
	}
	ready.sent[i] = true
	return nil
}

// nextPiece returns the number of events in the next piece, and their memory with previous pairs. A piece is smaller than a
// fragment, unless it consists of a single revision or, if revisions may be split, of a single event.
func (w *watchStream) nextPiece(events []*mvccpb.Event, split bool) (count int, bytes int64) {
	total := int64(0)
	for i, event := range events {
		if i > 0 && (split || startsRevision(events, i)) {
			count, bytes = i, total
		}
		total += int64(event.SizeVT()) + w.watchers.PrevBytes(event)
		if total >= int64(w.fragmentBytes()) && count > 0 {
			return count, bytes
		}
	}
	return len(events), total
}

// sendRevisions sends a piece. If it is a large revision, and the watcher allows fragments, it is split into fragments. Like
// the fragments of other responses, all of them have the same revision in the header: etcd's client merges them, and keeps
// the header of the first one.
func (w *watchStream) sendRevisions(r *watch.Response, events []*mvccpb.Event, rev, bytes int64) error {
	if !r.Fragment || bytes < int64(w.fragmentBytes()) {
		return w.sendPiece(r.WatchID, events, rev, false, bytes)
	}
	for len(events) > 0 {
		count, bytes := w.nextPiece(events, true)
		if err := w.sendPiece(r.WatchID, events[:count], rev, count < len(events), bytes); err != nil {
			return err
		}
		events = events[count:]
	}
	return nil
}

// startsRevision reports whether event i is the first one of its revision. i must be above 0.
func startsRevision(events []*mvccpb.Event, i int) bool {
	return events[i].Kv.ModRevision != events[i-1].Kv.ModRevision
}

// sendPiece sends events with their previous pairs. bytes is their memory.
func (w *watchStream) sendPiece(watchID int64, events []*mvccpb.Event, rev int64, fragment bool, bytes int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	response := &pb.WatchResponse{
		Header: w.header(&pb.ResponseHeader{Revision: rev}), WatchId: watchID, Events: events, Fragment: fragment,
	}
	return w.sendEventsLocked(response, true, bytes)
}

// abort cancels the watcher of response i, because the events of revision rev are too large. It skips the later events of this
// watcher among the n responses.
func (w *watchStream) abort(ready *readyResponses, i, n int, rev int64, reason *budget.TooLargeError) error {
	r := &ready.responses[i]
	for j := i; j < n; j++ {
		later := &ready.responses[j]
		if later.WatchID != r.WatchID {
			continue
		}
		if later.Canceled {
			break // the next response may belong to a new watcher with the same ID
		}
		ready.sent[j] = true
	}
	if !w.watchers.Abort(r) {
		return nil
	}
	w.open--
	w.mu.Lock()
	defer w.mu.Unlock()
	// The revision in the header is the last one that the client has received, so it can continue after this revision.
	header := w.header(&pb.ResponseHeader{Revision: rev - 1})
	return w.sendLocked(&pb.WatchResponse{Header: header, WatchId: r.WatchID, Canceled: true, CancelReason: fmt.Sprintf(
		"the events of revision %d and their previous pairs would take about %d MiB of memory, and this member has %d MiB for responses: "+
			"watch without prev_kv, or allow fragments", rev, reason.Bytes>>20, reason.Limit>>20)})
}
