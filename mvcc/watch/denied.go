package watch

import (
	"cmp"
	"slices"
)

// CancelDenied cancels the watchers for which CreateOptions.Allowed returns false. Call it after permissions have changed. Such watchers
// get no events even without this call, but their clients would not notice until the next event.
func (h *Hub) CancelDenied() {
	var guarded []*watcher
	h.mu.Lock()
	for s := range h.streams {
		for _, w := range s.watchers {
			if w.allowed != nil {
				guarded = append(guarded, w)
			}
		}
	}
	h.mu.Unlock()
	slices.SortFunc(guarded, func(a, b *watcher) int { return cmp.Compare(a.seq, b.seq) }) // so that simulations replay
	for _, w := range guarded {
		if w.denied() {
			h.deny(w)
		}
	}
}

func (w *watcher) denied() bool { return w.allowed != nil && !w.allowed() }

// deny drops the queued events of a watcher, and cancels it unless it has already ended.
func (h *Hub) deny(w *watcher) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.muted.Store(true)
	if w.state != cancelled {
		h.becomeCancelledLocked(w)
		w.stream.pushControl(entry{kind: kindDenied, w: w, rev: h.store.Revision()})
	}
}
