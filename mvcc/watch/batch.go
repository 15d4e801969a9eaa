package watch

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// batch contains the events of one response. All watchers that get the same events share it. Previous pairs and filters are
// applied only when Next or Take needs the events.
type batch struct {
	events []*mvccpb.Event // never changed
	// rev is the revision for the header of the response. There are no further events for the watchers up to this revision.
	rev   int64
	bytes int64 // approximate memory of the events, including their encoded form, and of small previous pairs

	references atomic.Int64 // entries in queues, and deliveries, plus one while the hub adds the batch to queues
	fits       bool         // whether Config.Memory and Config.TotalBytes had room for the batch

	// encoded caches the results of Response.Encoded: encoded[0] for the events without previous pairs, and encoded[1]
	// for the events with them.
	encoded [2]encoded

	// prev caches the events with their previous pairs. The lock is held while a previous pair is read from the store,
	// so that streams that need the same pair read it only once. Such a read waits while the store is replaced.
	prev struct {
		routine.Mutex
		events  []*mvccpb.Event
		free    int64        // the part of batch.bytes that is for cached pairs
		charged atomic.Int64 // memory of further cached pairs; see Hub.chargePrev
		full    bool         // there was no room for the next previous pair
	}
}

// eventOverheadBytes is the memory that an event takes in addition to its key and value.
const eventOverheadBytes = 192

func eventBytes(ev *mvccpb.Event) int {
	return len(ev.Kv.Key) + len(ev.Kv.Value) + eventOverheadBytes
}

// eventsBytes returns the approximate memory of the events, including their encoded form.
func eventsBytes(events []*mvccpb.Event) (total int64) {
	for _, ev := range events {
		total += int64(eventBytes(ev) + len(ev.Kv.Key) + len(ev.Kv.Value))
	}
	return total
}

// newBatch returns a batch for the watchers of an interest.
func newBatch(in *interest, events []*mvccpb.Event, rev int64) *batch {
	b := &batch{events: events, rev: rev, bytes: eventsBytes(events)}
	if in.prevKV > 0 {
		b.prev.free = 2 * b.bytes
		b.bytes += b.prev.free
	}
	return b
}

func (b *batch) firstRev() int64 { return b.events[0].Kv.ModRevision }

// copyEvents returns copies of the events that share no memory with other events of their transaction.
func copyEvents(events []*mvccpb.Event) []*mvccpb.Event {
	copies := make([]*mvccpb.Event, len(events))
	for i, ev := range events {
		kv := &mvccpb.KeyValue{
			Key: bytes.Clone(ev.Kv.Key), Value: bytes.Clone(ev.Kv.Value), Lease: ev.Kv.Lease,
			CreateRevision: ev.Kv.CreateRevision, ModRevision: ev.Kv.ModRevision, Version: ev.Kv.Version,
		}
		copies[i] = &mvccpb.Event{Type: ev.Type, Kv: kv}
	}
	return copies
}

// wanted reports whether the filters of the watcher leave any of the events.
func (b *batch) wanted(w *watcher) bool {
	return !w.noPut && !w.noDelete || slices.ContainsFunc(b.events, w.wants)
}

// withPrev returns the events with their previous pairs. If there is no room in memory to cache these pairs, ok is false.
func (b *batch) withPrev(h *Hub) (events []*mvccpb.Event, ok bool) {
	b.prev.Lock()
	defer b.prev.Unlock()
	if b.prev.full {
		return nil, false
	}
	if b.prev.events != nil {
		return b.prev.events, true
	}
	with := make([]*mvccpb.Event, len(b.events))
	for i, ev := range b.events {
		with[i] = withPrevKV(ev, h.store)
		// The encoded form contains the event again, and its previous pair.
		size := int64(len(ev.Kv.Key) + len(ev.Kv.Value) + 2*(len(with[i].PrevKv.GetKey())+len(with[i].PrevKv.GetValue())))
		if b.prev.free -= size; b.prev.free < 0 && !h.chargePrev(b, min(size, -b.prev.free)) {
			b.prev.full = true
			h.releasePrev(b, 0)
			return nil, false
		}
	}
	b.prev.events = with
	return with, true
}

// created reports whether the event has created its key, so that there is no previous pair.
func created(ev *mvccpb.Event) bool {
	return ev.Type == mvccpb.Event_PUT && ev.Kv.CreateRevision == ev.Kv.ModRevision
}

func withPrevKV(ev *mvccpb.Event, store Store) *mvccpb.Event {
	if created(ev) {
		return ev
	}
	prev := store.PrevKV(ev.Kv.Key, ev.Kv.ModRevision-1)
	if prev == nil {
		return ev // the previous pair has been compacted
	}
	return &mvccpb.Event{Type: ev.Type, Kv: ev.Kv, PrevKv: prev}
}

// filtered returns the events that the watcher wants. If the watcher has no filters, it returns the slice itself.
func filtered(events []*mvccpb.Event, w *watcher) []*mvccpb.Event {
	if !w.noPut && !w.noDelete {
		return events
	}
	kept := make([]*mvccpb.Event, 0, len(events))
	for _, ev := range events {
		if w.wants(ev) {
			kept = append(kept, ev)
		}
	}
	return kept
}
