package watch

import (
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// state is the state of a watcher. The state also determines whether the watcher is in an index, or among the stalled
// watchers of its stream. Only the methods in this file change it.
//
//	                       Create
//	(cancelled) ──────────────────► synced or catchingUp
//
//	            feed dropped, Reset
//	   synced  ─────────────────────►  catchingUp
//	           ◄─────────────────────
//	           has all dispatched events
//
//	            no room in the stream
//	   synced, catchingUp  ─────────►  stalled
//	           catchingUp  ◄─────────
//	                     the client reads
//
//	   synced, catchingUp, stalled  ──────► cancelled
//	         by the client, by Close, by compaction
type state uint8

const (
	// cancelled: the watcher has been removed from the hub. New watchers are also in this state until they are added.
	cancelled state = iota
	// synced: the watcher is in the hub's index. It has all events of its keys in [startRev, dispatched]. The
	// dispatcher delivers later events. If the watcher starts at a future revision, next is this revision.
	synced
	// catchingUp: the watcher belongs to a pass. It has all events of its keys in [startRev, position). The catch-up
	// goroutine delivers later events from the history.
	catchingUp
	// stalled: the watcher has all events of its keys in [startRev, next). The hub does no work for it until its client
	// reads.
	stalled
)

func (s state) String() string {
	return [...]string{"cancelled", "synced", "catching up", "stalled"}[s]
}

type watcher struct {
	// These fields do not change after creation, except that becomeCancelledLocked clears span.
	id             int64
	stream         *Stream
	span           span
	startRev       int64 // as requested; 0 for none
	seq            uint64
	prevKV         bool
	noPut          bool
	noDelete       bool
	progressNotify bool
	fragment       bool
	allowed        func() bool // nil if the client needs no permission

	// muted is set when the client cancels the watcher. Next then skips its queued responses, without taking the hub's
	// lock.
	muted atomic.Bool

	// Guarded by Hub.mu.
	state state
	next  int64 // lowest revision that the watcher may still need; see position
	pass  *pass // the pass to which the watcher belongs while it is catching up
	// interest and offset are the watcher's place in an index, while it is synced or catching up.
	interest *interest
	offset   int
	quiet    bool // no events since the last progress tick
}

// wants reports whether the watcher's filters leave the event.
func (w *watcher) wants(ev *mvccpb.Event) bool {
	if ev.Type == mvccpb.Event_PUT {
		return !w.noPut
	}
	return !w.noDelete
}

// position returns the lowest revision that the watcher may still need. For a synced watcher, the result may be too
// low, because the watcher has all events up to Hub.dispatched.
func (w *watcher) position() int64 {
	if w.state == catchingUp {
		return max(w.next, w.pass.next)
	}
	return w.next
}

// lags reports whether a watcher in this state needs events from the history.
func (s state) lags() bool { return s == catchingUp || s == stalled }

// moveLocked changes the state of a watcher, removes it from its index, and updates the counters. The caller must add
// the watcher to the index or the list that belongs to the new state.
func (h *Hub) moveLocked(w *watcher, to state) {
	switch w.state {
	case synced:
		h.index.remove(w)
	case catchingUp:
		w.pass.index.remove(w)
		w.pass = nil
	case stalled:
		h.stalled.Add(-1)
	}
	change := 0
	if w.state.lags() {
		change--
	}
	if to.lags() {
		change++
	}
	w.stream.lagging += change
	h.slow.Add(int64(change))
	w.state = to
}

// becomeSyncedLocked hands the watcher over to the dispatcher. The caller passes the first revision that the watcher
// still needs. This revision must not have been dispatched yet, because the watcher would miss it.
func (h *Hub) becomeSyncedLocked(w *watcher, next int64) {
	h.moveLocked(w, synced)
	w.next = next
	h.index.add(w)
}

// becomeCatchingUpLocked hands the watcher over to the catch-up goroutine. The caller passes the first revision that
// the watcher still needs.
func (h *Hub) becomeCatchingUpLocked(w *watcher, next int64) {
	h.moveLocked(w, catchingUp)
	w.next = next
	w.pass = h.passAtLocked(next)
	w.pass.index.add(w)
	h.wakeCatchUp()
}

// becomeStalledLocked makes the watcher wait until its client reads. The caller passes the first revision that the
// watcher still needs, and must set Stream.parked, which determines when the stalled watchers continue.
func (h *Hub) becomeStalledLocked(w *watcher, next int64) {
	h.moveLocked(w, stalled)
	w.next = next
	h.stalled.Add(1)
	w.stream.stalled = append(w.stream.stalled, w)
}

// resume lets the stalled watchers of a stream catch up, because its client reads again.
func (h *Hub) resume(s *Stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	waiting := s.stalled
	s.stalled = nil
	for _, w := range waiting {
		if w.state == stalled { // it may have been cancelled while it was stalled
			h.becomeCatchingUpLocked(w, w.next)
		}
	}
}

// becomeCancelledLocked removes the watcher. Its ID can then be used again.
func (h *Hub) becomeCancelledLocked(w *watcher) {
	h.moveLocked(w, cancelled)
	delete(w.stream.watchers, w.id)
	w.stream.setWatcherCount(len(w.stream.watchers))
	h.live.Add(-1)
	if m, ok := h.cfg.Memory.(watcherMemory); ok {
		m.Forget(w.bytes())
	}
	w.span = span{} // the queue of the stream may still refer to the watcher
}
