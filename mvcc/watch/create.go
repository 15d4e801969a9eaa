package watch

import (
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// CreateOptions describes a watcher.
type CreateOptions struct {
	// ID is the requested watch ID. If it is 0, the stream chooses the lowest unused ID above those that it chose before.
	ID int64
	// Key and End select the keys, as in a range request: only Key if End is empty, and every key at or above Key if
	// End is "\x00". An empty Key is the lowest key. Create copies both.
	Key, End []byte
	// StartRev is the first revision to watch. 0 means the next revision. It may be in the future.
	StartRev int64
	// Arrived is the revision of the store when the client's request arrived, or 0 if unknown. A watcher without
	// StartRev starts right after this revision, so that it misses no write that the client has made since then.
	Arrived int64
	// PrevKV adds to each event the pair that it replaced or deleted, unless that pair is compacted.
	PrevKV bool
	// NoPut excludes puts, and NoDelete excludes deletions.
	NoPut, NoDelete bool
	// ProgressNotify requests a progress notification after each Config.ProgressInterval without events.
	ProgressNotify bool
	// Fragment allows splitting a response between two events. It is copied to Response.Fragment.
	Fragment bool
	// Allowed, if not nil, reports whether the client may still read the keys. It is called before each response with events, and by
	// Hub.CancelDenied. If it returns false, the watcher is cancelled. It must be fast, and must not call the hub.
	Allowed func() bool
}

// Create starts a watcher. It returns the watch ID, and the revision in the created response of the watcher. If
// StartRev is compacted, or from the other side of a split brain, a canceled response follows the created one.
//
// If Create fails, there is no watcher and no response. The error is ErrCompacted for a negative StartRev,
// ErrEmptyRange, ErrDuplicateID, ErrNoMemory or ErrClosed.
func (s *Stream) Create(opt CreateOptions) (id, rev int64, err error) {
	if opt.StartRev < 0 {
		return 0, 0, ErrCompacted
	}
	sp, err := newSpan(opt.Key, opt.End)
	if err != nil {
		return 0, 0, err
	}
	s.waitForRoom()
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closed {
		return 0, 0, ErrClosed
	}
	if id, err = s.chooseIDLocked(opt.ID); err != nil {
		return 0, 0, err
	}
	h.seq++
	w := &watcher{
		id: id, stream: s, span: sp, startRev: opt.StartRev, seq: h.seq,
		prevKV: opt.PrevKV, noPut: opt.NoPut, noDelete: opt.NoDelete,
		progressNotify: opt.ProgressNotify, fragment: opt.Fragment, allowed: opt.Allowed, quiet: true,
	}
	if m, ok := h.cfg.Memory.(watcherMemory); ok && !m.Keep(w.bytes()) {
		return 0, 0, ErrNoMemory
	}
	rev = h.admitLocked(w, opt.Arrived)
	return id, rev, nil
}

func (s *Stream) chooseIDLocked(wanted int64) (int64, error) {
	if wanted != 0 {
		if s.watchers[wanted] != nil {
			return 0, ErrDuplicateID
		}
		return wanted, nil
	}
	for s.watchers[s.nextID] != nil {
		s.nextID++
	}
	s.nextID++
	return s.nextID - 1, nil
}

// admitLocked adds the watcher to the hub, and returns the revision for its created response. If the watcher has no
// start revision, it gets all events after the returned revision.
func (h *Hub) admitLocked(w *watcher, arrived int64) (rev int64) {
	// Notify skips all commits while h.live is 0. Increment it first, and read the store's revision after that. The
	// skipped commits are then at or below this revision.
	first := h.live.Add(1) == 1
	current := max(h.store.Revision(), h.dispatched) // the store may be at an earlier revision while the hub is paused
	if first {
		h.dispatched = current // there was no watcher that needed these revisions
	}
	rev = current
	if !h.paused && w.startRev == 0 && 0 < arrived && arrived < current && arrived >= h.store.CompactRevision() {
		rev = arrived
	}
	w.stream.watchers[w.id] = w
	w.stream.setWatcherCount(len(w.stream.watchers))
	w.stream.pushControl(entry{kind: kindCreated, w: w, rev: rev})
	next := w.startRev
	if next == 0 {
		next = rev + 1
	}
	if next > current {
		h.becomeSyncedLocked(w, next)
	} else {
		h.becomeCatchingUpLocked(w, next)
	}
	if h.IsOfOtherHistory(w.startRev) {
		// It would wait forever. After a compaction, clients read their keys again.
		h.becomeCancelledLocked(w)
		w.stream.pushControl(entry{kind: kindCanceled, w: w, compactRev: current})
	}
	return rev
}

// IsOfOtherHistory reports whether a watcher with the given start revision is cancelled at once, because its client
// comes from the other side of a split brain. A store that lags looks the same, so it should catch up first.
func (h *Hub) IsOfOtherHistory(startRev int64) bool {
	if startRev == 0 || h.cfg.AwaitAnyRevision {
		return false
	}
	return revision.IsOfOtherHistory(startRev, h.store.Revision(), time.Now())
}

// Cancel cancels a watcher. After that, Next returns no more events for it, only a canceled response. Cancel returns
// false if there is no such watcher.
func (s *Stream) Cancel(id int64) bool {
	s.waitForRoom()
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	w := s.watchers[id]
	if w == nil {
		return false
	}
	w.muted.Store(true)
	h.becomeCancelledLocked(w)
	s.pushControl(entry{kind: kindCanceled, w: w, rev: h.store.Revision()})
	return true
}

func (s *Stream) setWatcherCount(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watcherCount = n
}
