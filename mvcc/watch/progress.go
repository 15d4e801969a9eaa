package watch

import (
	"maps"
	"slices"
)

// RequestProgress requests a progress response for the whole stream, with the watch ID StreamWide. Its revision is at
// least the store's current one. Next returns all events up to that revision before the response, and all later ones
// after it. There is no response if the stream has no watchers, or if one of them lags or starts at a future revision.
func (s *Stream) RequestProgress() {
	s.waitForRoom()
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed || len(s.watchers) == 0 {
		return
	}
	rev := h.store.Revision()
	if rev <= h.dispatched {
		s.pushProgressLocked()
		return
	}
	if s.progressRev == 0 {
		h.awaiting = append(h.awaiting, s)
	}
	s.progressRev = rev // the request is answered when the dispatcher has reached this revision
}

// answerProgressLocked answers the progress requests whose revision has been dispatched.
func (h *Hub) answerProgressLocked() {
	waiting := h.awaiting[:0]
	for _, s := range h.awaiting {
		switch {
		case s.closed:
		case s.progressRev > h.dispatched:
			waiting = append(waiting, s)
		default:
			s.progressRev = 0
			s.pushProgressLocked()
		}
	}
	clear(h.awaiting[len(waiting):])
	h.awaiting = waiting
}

func (s *Stream) pushProgressLocked() {
	if len(s.watchers) == 0 || s.lagging > 0 {
		return
	}
	for _, w := range s.watchers {
		if !s.hub.upToDateLocked(w) {
			return
		}
	}
	s.pushControl(entry{kind: kindProgress, rev: s.hub.dispatched, skipped: s.skipped.Load()})
}

// repeatProgress queues a progress response again, because events before it were skipped. It then follows the canceled
// response of their watcher, so the client does not conclude that it has received these events.
func (s *Stream) repeatProgress() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.pushProgressLocked()
}

// PrepareEnd queues a progress response for each watcher that is up to date, and then a response with Last. If the
// stream ends there, a client can resume all watchers, even one whose last event precedes a compaction.
func (s *Stream) PrepareEnd() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.watchers)) {
		if w := s.watchers[id]; h.upToDateLocked(w) {
			s.pushControl(entry{kind: kindProgress, w: w, rev: h.dispatched})
		}
	}
	s.pushControl(entry{kind: kindLast})
}

// upToDateLocked reports whether the watcher has started and has all dispatched events.
func (h *Hub) upToDateLocked(w *watcher) bool {
	return w.state == synced && w.startRev <= h.dispatched && w.next <= h.dispatched+1
}

// progressTick queues a progress response for each idle watcher with ProgressNotify, and schedules the next tick. Take
// calls it.
func (s *Stream) progressTick() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(s.watchers)) {
		if w := s.watchers[id]; w.progressNotify {
			h.notifyIfIdleLocked(w)
		}
	}
	s.ticked.Store(false)
	s.tick.Reset(s.tickAfter())
}

func (h *Hub) notifyIfIdleLocked(w *watcher) {
	if w.quiet && h.upToDateLocked(w) {
		w.stream.pushControl(entry{kind: kindProgress, w: w, rev: h.dispatched})
	}
	w.quiet = true
}
