package watch

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

const (
	// If a read starts less than handoverRevisions before the end of the history, it keeps the hub's lock. The
	// dispatcher then has to wait, but Notify does not. So the watchers can reach the end and become synced, instead of
	// lagging forever.
	handoverRevisions = 64
	// historyRetry is the pause after a failed read of the history.
	historyRetry = 100 * time.Millisecond
)

var errEnough = errors.New("enough")

func (h *Hub) wakeCatchUp() {
	select {
	case h.catchUpWake <- struct{}{}:
	default:
	}
}

// catchUpLoop delivers history to lagging watchers until they are synced. It does not wait for watchers whose clients
// have stopped reading.
func (h *Hub) catchUpLoop() {
	retry := time.NewTimer(0)
	retry.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-h.catchUpWake:
		case <-retry.C:
		}
		for more := true; more; {
			select {
			case <-h.stop:
				return
			default:
			}
			var err error
			if more, err = h.catchUpRound(); err != nil {
				h.cfg.Logger.Warn("failed to read history for watchers", zap.Error(err))
				retry.Reset(historyRetry)
			}
		}
		if h.holdings.overdraft.Load() >= overdraftBytes { // until it shrinks, look for clients that do not read
			h.reclaim()
			retry.Reset(h.cfg.ReclaimAfter)
		}
	}
}

// catchUpRound reads one piece of the history, and delivers it to all watchers of a pass. more is false if there was
// nothing to do, or if there is no memory for more events.
func (h *Hub) catchUpRound() (more bool, err error) {
	if h.holdings.overdraft.Load() >= overdraftBytes {
		return false, nil // Hub.release wakes this goroutine when the overdraft has shrunk
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.paused {
		return false, nil // Reset wakes this goroutine
	}
	p := h.pickLocked()
	if p == nil {
		return false, nil
	}
	h.cancelCompactedLocked(p)
	if p.next > h.dispatched {
		h.endPassLocked(p)
		return true, nil
	}
	// Release the lock during the read, which may take long. Watchers may join or leave the pass in the meantime. Only
	// near the end of the history, keep the lock; see handoverRevisions.
	from := p.next
	near, resets := h.store.Revision()-from < handoverRevisions, h.resets
	if !near {
		h.mu.Unlock()
	}
	hist, err := h.readHistory(from)
	if !near {
		h.mu.Lock()
	}
	if h.resets != resets {
		return true, nil // the store was replaced during the read, so hist may have events of the old content
	}
	if err != nil {
		if from < h.store.CompactRevision() {
			return true, nil // the next round cancels the watchers
		}
		if errors.Is(err, mvcc.ErrCorrupt) {
			h.cancelDamagedLocked(p, from)
			return true, nil
		}
		return false, err
	}
	h.feedLocked(p, hist)
	return true, nil
}

// cancelDamagedLocked cancels the watchers of a pass that need a revision which is damaged. They end as if the history
// were compacted, because clients then read their keys again.
func (h *Hub) cancelDamagedLocked(p *pass, rev int64) {
	for _, w := range p.index.watchers() {
		if w.position() <= rev {
			h.becomeCancelledLocked(w)
			w.stream.pushControl(entry{kind: kindCanceled, w: w, compactRev: rev + 1})
		}
	}
	p.next = rev + 1
}

// history is a piece of the store's history: all events in [from, next).
type history struct {
	events []*mvccpb.Event
	next   int64
}

// readHistory reads the events of the given revision and of later ones, up to the size of one response. It does not
// split a revision.
func (h *Hub) readHistory(from int64) (history, error) {
	var hist history
	bytes, revs, last := 0, 0, int64(0)
	next, err := h.store.Events(from, h.readRevs, func(rev int64, events []*mvccpb.Event) error {
		hist.events = append(hist.events, events...)
		last = rev
		revs++
		for _, ev := range events {
			bytes += eventBytes(ev)
		}
		if bytes >= h.cfg.CatchUpBytes {
			return errEnough
		}
		return nil
	})
	// Next time, request about as many revisions as fit into one response. Reading more would be a waste.
	h.readRevs = min(2*h.readRevs, h.cfg.CatchUpRevisions)
	if errors.Is(err, errEnough) {
		next, err = last+1, nil
		h.readRevs = min(revs+revs/4+1, h.cfg.CatchUpRevisions)
	}
	if err != nil {
		return history{}, err
	}
	if from < h.store.CompactRevision() {
		return history{}, ErrCompacted // during the read, a compaction may have deleted some of the events
	}
	if next <= from {
		return history{}, fmt.Errorf("watch: the store is at revision %d, but has no history from revision %d on", h.store.Revision(), from)
	}
	hist.next = next
	return hist, nil
}

// feedLocked delivers a piece of the history to the watchers of a pass.
func (h *Hub) feedLocked(p *pass, hist history) {
	p.next = hist.next // before the loop, because a watcher that cannot get its events now must not stay in this pass
	for _, in := range p.index.matchAll(hist.events, nil) {
		events, lo, hi := in.take(hist.events)
		for events = events[lo:hi]; len(events) > 0 && len(in.watchers) > 0; {
			n, next := len(events), hist.next
			if h.crowded() {
				n = wholeRevisions(events, pieceBytes)
			}
			if n < len(events) {
				next = events[n].Kv.ModRevision
			}
			h.feedInterestLocked(in, events[:n], next)
			events = events[n:]
		}
	}
	h.wakeLocked()
	if p.next > h.dispatched {
		h.endPassLocked(p)
	}
}

// wholeRevisions returns the number of events at the start of the slice that fit into limit bytes. It counts only whole
// revisions, and at least one.
func wholeRevisions(events []*mvccpb.Event, limit int) int {
	whole, bytes := 0, 0
	for i, ev := range events {
		if i > 0 && ev.Kv.ModRevision != events[i-1].Kv.ModRevision {
			whole = i
		}
		if bytes += eventBytes(ev); bytes > limit && whole > 0 {
			return whole
		}
	}
	return len(events)
}

// feedInterestLocked adds events to the queues of all watchers of an interest. There must be no further events for them below
// the revision next. The loop runs backwards, because a watcher that stalls is removed from the list.
func (h *Hub) feedInterestLocked(in *interest, events []*mvccpb.Event, next int64) {
	batches := make(map[int]*batch, 1) // by the index of their first event; watchers at the same position share a batch
	fit := true
	for i := len(in.watchers) - 1; i >= 0; i-- {
		w := in.watchers[i]
		first := sort.Search(len(events), func(i int) bool { return events[i].Kv.ModRevision >= w.next })
		if first == len(events) {
			continue
		}
		b := batches[first]
		if b == nil {
			// Copy the list. Otherwise a queue with some of the events would keep all events of the read in memory.
			b = newBatch(in, slices.Clone(events[first:]), next-1)
			batches[first] = b
			h.charge(b)
			defer h.release(b)
			fit = fit && b.fits
		}
		if !b.wanted(w) {
			continue
		}
		if h.overdrawn(b, overdraftBytes) {
			h.becomeCatchingUpLocked(w, b.firstRev())
			continue
		}
		if !w.stream.pushEvents(entry{kind: kindEvents, w: w, batch: b}) {
			h.becomeStalledLocked(w, b.firstRev())
			continue
		}
		w.quiet = false
		if w.stream.parkIfFull() { // do not read history for which the stream has no room
			h.becomeStalledLocked(w, next)
		}
	}
	if !fit {
		h.reclaimLocked() // after the loop, because it may change the list of watchers
	}
}

// endPassLocked hands the watchers of a pass over to the dispatcher. They must already have all dispatched events.
func (h *Hub) endPassLocked(p *pass) {
	for _, w := range p.index.watchers() {
		h.becomeSyncedLocked(w, w.position())
	}
}
