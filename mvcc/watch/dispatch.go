package watch

import "github.com/upkeep-kv/upkeep/internal/stall"

// dispatchLoop delivers committed revisions to the synced watchers, in order. It never waits for a client.
func (h *Hub) dispatchLoop() {
	var spare []commit
	for {
		select {
		case <-h.stop:
			return
		case <-h.feed.ready:
		}
		h.mu.Lock()
		commits, lostUpTo := h.feed.take(spare)
		if lostUpTo > 0 {
			h.skipLocked(lostUpTo)
		}
		resets := h.resets
		h.mu.Unlock()
		for _, c := range commits {
			h.cfg.Gates.Pass(stall.Dispatcher)
			h.mu.Lock() // lock for one commit at a time, so that Create does not wait long
			if h.resets == resets {
				h.dispatchLocked(c)
			}
			h.mu.Unlock()
		}
		clear(commits)
		spare = commits
	}
}

// sharedBytes is the size up to which the events of a transaction are never copied. The memory of larger transactions would
// otherwise remain in use while a queue contains any of their events.
const sharedBytes = 4 << 10

func (h *Hub) dispatchLocked(c commit) {
	if c.rev <= h.dispatched {
		return // already delivered from the history
	}
	h.matched = h.index.matchAll(c.events, h.matched[:0])
	for _, in := range h.matched {
		list, lo, hi := in.take(c.events)
		b := newBatch(in, list[lo:hi:hi], c.rev)
		if c.bytes > sharedBytes+2*b.bytes {
			b.events = copyEvents(b.events)
		}
		if h.charge(b); !b.fits && h.reclaimLocked() {
			h.release(b)
			h.charge(b)
		}
		h.deliverLocked(in, b)
		h.release(b)
	}
	clear(h.matched)
	h.wakeLocked()
	h.dispatched = c.rev
	h.answerProgressLocked()
}

// deliverLocked delivers the events of one revision to all watchers of an interest. The loop runs backwards, because a
// watcher that stalls is removed from the list.
func (h *Hub) deliverLocked(in *interest, b *batch) {
	rev, overdrawn := b.rev, h.overdrawn(b, liveOverdraftBytes)
	for i := len(in.watchers) - 1; i >= 0; i-- {
		w := in.watchers[i]
		if rev < w.next || !b.wanted(w) {
			continue
		}
		if overdrawn {
			h.becomeCatchingUpLocked(w, rev)
			continue
		}
		if !w.stream.pushEvents(entry{kind: kindEvents, w: w, batch: b}) {
			h.becomeStalledLocked(w, rev)
			continue
		}
		w.next = rev + 1
		w.quiet = false
	}
}

// skipLocked skips the revisions up to rev instead of dispatching them. The synced watchers that still need some of
// these revisions read them from the history.
func (h *Hub) skipLocked(rev int64) {
	if rev <= h.dispatched {
		return
	}
	for s := range h.streams {
		for _, w := range s.watchers {
			if w.state == synced && w.next <= rev {
				h.becomeCatchingUpLocked(w, max(w.next, h.dispatched+1))
			}
		}
	}
	h.dispatched = rev
	h.answerProgressLocked()
}
