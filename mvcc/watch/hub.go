package watch

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

var (
	// ErrEmptyRange is returned by Create if the end of the range is not above its key.
	ErrEmptyRange = errors.New("mvcc: watcher range is empty")
	// ErrDuplicateID is returned by Create if the requested watch ID is already in use on the stream.
	ErrDuplicateID = errors.New("mvcc: duplicate watch ID provided on the WatchStream")
	// ErrCompacted is returned by Create for a negative start revision. If the start revision has been compacted,
	// Create succeeds, and the watcher is cancelled right after that.
	ErrCompacted = mvcc.ErrCompacted
	// ErrNoMemory is returned by Create if watchers use too much memory.
	ErrNoMemory = errors.New("mvcc: no memory for another watcher")
	// ErrClosed is returned once the stream or the hub is closed.
	ErrClosed = errors.New("watch: stream closed")
)

// Store is the history from which watchers catch up. All methods may be called concurrently with each other and with
// writes.
type Store interface {
	// Revision returns the newest revision that can be read.
	Revision() int64
	// CompactRevision returns the lowest revision whose history is complete. It is negative before the first compaction.
	CompactRevision() int64
	// Events calls fn for each revision at or above startRev that has changes, with all its events, in ascending order.
	// It passes at most maxRevs revisions to fn. fn may keep the events, but must not change them. Events returns the
	// revision from which to continue, which is Revision()+1 if there are no more changes. If fn returns an error,
	// Events stops and returns it.
	Events(startRev int64, maxRevs int, fn func(rev int64, events []*mvccpb.Event) error) (next int64, err error)
	// PrevKV returns the pair of key at revision rev. It returns nil if there was none, or if rev is compacted. The
	// caller may keep the pair.
	PrevKV(key []byte, rev int64) *mvccpb.KeyValue
}

// Config sets the limits of a Hub. A field that is zero gets its default.
type Config struct {
	Logger *zap.Logger
	// ProgressInterval (default 10m, at least 100ms) is the time between the progress notifications of an idle watcher.
	// A random time of up to a tenth is added.
	ProgressInterval time.Duration
	// QueueEntries (default 1024) and QueueBytes (default 1 MiB) bound the queue of a stream. Each watcher of the
	// stream raises the limit by two entries. A stream accepts another entry while its queue is below both limits.
	QueueEntries, QueueBytes int
	// TotalBytes (default 64 MiB) bounds the memory of the events that are in the queues of all streams or are being sent.
	// Events count once if several streams share them.
	TotalBytes int
	// Memory is an additional budget for these events. If it is nil, only TotalBytes limits them. If it has the methods Keep and
	// Forget of budget.Budget, it also limits the watchers.
	Memory Memory
	// ReclaimAfter (default 5s) is how long a client may leave its queue unread while others need memory. After that,
	// the events in the queue are dropped, and read from the history when the client reads again.
	ReclaimAfter time.Duration
	// FeedCommits (default 16384) and FeedBytes (default 32 MiB) bound the commits that wait for the dispatcher.
	FeedCommits, FeedBytes int
	// CatchUpRevisions (default 1000) and CatchUpBytes (default 256 KiB) bound one read of the history. A watcher that
	// catches up gets the events of one read in one response, so they bound the response, too.
	CatchUpRevisions, CatchUpBytes int
	// AwaitAnyRevision keeps watchers whose start revision must be from another history; see
	// revision.IsOfOtherHistory.
	AwaitAnyRevision bool
	// Gates lets Upkeep's own tests stall the dispatcher. It may be nil.
	Gates *stall.Gates
}

func (c Config) withDefaults() Config {
	set := func(v *int, def int) {
		if *v <= 0 {
			*v = def
		}
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.ProgressInterval <= 0 {
		c.ProgressInterval = 10 * time.Minute
	}
	c.ProgressInterval = max(c.ProgressInterval, 100*time.Millisecond)
	if c.ReclaimAfter <= 0 {
		c.ReclaimAfter = 5 * time.Second
	}
	set(&c.QueueEntries, 1024)
	set(&c.QueueBytes, 1<<20)
	set(&c.TotalBytes, 64<<20)
	set(&c.FeedCommits, 16384)
	set(&c.FeedBytes, 32<<20)
	set(&c.CatchUpRevisions, 1000)
	set(&c.CatchUpBytes, 256<<10)
	return c
}

// Hub connects a store with all its watchers.
//
// Lock order: Hub.mu, then feed.mu or one Stream.mu. Notify takes only feed.mu, and Next usually only Stream.mu.
//
// Invariants under mu:
//   - dispatched never decreases, except in Reset. It is at most the store's revision, except between Pause and Reset.
//   - While there is a watcher, each commit above dispatched is in the feed, or will be passed to Notify.
//   - A synced watcher is in the index of the hub. A watcher that is catching up is in the index of its pass.
type Hub struct {
	cfg   Config
	store Store

	live atomic.Int64 // number of watchers; while it is 0, Notify does nothing
	feed feed

	mu         sync.Mutex
	index      *index  // of synced watchers
	passes     []*pass // of watchers that are catching up
	streams    map[*Stream]struct{}
	opened     int64       // number of streams opened so far
	dispatched int64       // synced watchers have all events up to this revision
	paused     bool        // between Pause and Reset; the hub then reads no history
	resets     int         // calls of Reset; events read before a Reset must not be delivered after it
	seq        uint64      // number of the newest watcher
	turn       uint64      // number of the current catch-up round
	awaiting   []*Stream   // streams whose progress request waits for the dispatcher
	matched    []*interest // memory that the dispatcher reuses
	woken      []*Stream   // streams whose readers wakeLocked has to wake
	closed     bool

	readRevs    int // revisions to request in the next read of history; used only by the catch-up goroutine
	catchUpWake chan struct{}
	stop        chan struct{}
	wg          sync.WaitGroup // dispatcher and catch-up goroutine

	holdings                       holdings
	slow, stalled, events, pending atomic.Int64 // see Stats
}

// NewHub starts a hub with its two goroutines. Close stops them.
func NewHub(store Store, cfg Config) *Hub {
	h := &Hub{
		cfg:         cfg.withDefaults(),
		store:       store,
		index:       newIndex(),
		streams:     make(map[*Stream]struct{}),
		catchUpWake: make(chan struct{}, 1),
		stop:        make(chan struct{}),
	}
	h.readRevs = h.cfg.CatchUpRevisions
	h.feed.init(h.cfg.FeedCommits, h.cfg.FeedBytes)
	h.wg.Go(h.dispatchLoop)
	h.wg.Go(h.catchUpLoop)
	return h
}

// Close closes all streams, and waits for the hub's goroutines to end. Notify may still be called, but has no effect.
func (h *Hub) Close() {
	h.mu.Lock()
	if h.closed {
		h.mu.Unlock()
		return
	}
	h.closed = true
	for s := range h.streams {
		s.closeLocked()
	}
	h.mu.Unlock()
	close(h.stop)
	h.wg.Wait()
}

// Notify passes the events of a committed revision to the dispatcher. It must get all events of the revision in one
// call, and their mod revision must be rev. Only the apply goroutine may call Notify. It must do so in the order of the
// revisions, and only after Store.Revision has risen to rev. After the call, the events are shared and must not be
// changed.
func (h *Hub) Notify(rev int64, events []*mvccpb.Event) {
	if len(events) == 0 || !h.Watched() {
		return
	}
	h.feed.push(commit{rev: rev, events: events, bytes: eventsBytes(events)})
}

// Watched reports whether there are watchers. If there are none when the store has reached a revision, Notify need not
// be called for this revision. Later watchers start after it, or read it from the history.
func (h *Hub) Watched() bool { return h.live.Load() > 0 }

// Pause must be called before the content of the store is replaced, and Reset after that. In between, the store may be at
// an earlier revision, and reads of its history block. So the hub reads no history until Reset, but it still accepts new
// watchers. Only the apply goroutine may call Pause.
func (h *Hub) Pause() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.paused = true
	h.skipLocked(h.store.Revision())
}

// Reset makes all watchers continue from the history, after the content of the store was replaced by a newer one. Only
// the apply goroutine may call it.
//
// If the old content was damaged, it may have been at a higher revision than the new content. The watchers then go back
// to the revision of the new content. So they may get other events for a revision that they have already seen.
func (h *Hub) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.resetLocked()
}

// ResetAndCancel is like Reset, but first cancels the watchers for whose range the function differs returns true. They
// end as if the history were compacted, because clients then read their keys again.
func (h *Hub) ResetAndCancel(differs func(key, end []byte) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var affected []*watcher
	for s := range h.streams {
		for _, w := range s.watchers {
			if differs(w.span.keyAndEnd()) {
				affected = append(affected, w)
			}
		}
	}
	// Sort the watchers, so that simulations replay.
	slices.SortFunc(affected, func(a, b *watcher) int { return cmp.Compare(a.seq, b.seq) })
	for _, w := range affected {
		h.becomeCancelledLocked(w)
		w.stream.pushControl(entry{kind: kindCanceled, w: w, compactRev: h.store.Revision()})
	}
	h.resetLocked()
}

func (h *Hub) resetLocked() {
	h.paused = false
	h.resets++
	h.feed.take(nil)
	rev := h.store.Revision()
	if rev < h.dispatched {
		for s := range h.streams {
			for _, w := range s.watchers {
				w.next = min(w.next, max(rev+1, w.startRev))
			}
		}
		for _, p := range h.passes {
			p.next = min(p.next, rev+1)
		}
		h.dispatched = rev
	}
	h.skipLocked(rev)
	h.wakeCatchUp()
}

// Stats describes a hub at one moment.
type Stats struct {
	Streams, Watchers int64
	// Slow is the number of watchers that are catching up or stalled, and Stalled the number of stalled ones. A stalled
	// watcher waits until its client reads.
	Slow, Stalled int64
	// Events is the number of events passed to clients so far. Pending is the number of events in the queues.
	Events, Pending int64
	// Bytes is the approximate memory of the events in the queues. Sending is the approximate memory of the events that
	// were taken from the queues, but not yet received by their clients.
	Bytes, Sending int64
}

// Stats returns the current numbers.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	streams := len(h.streams)
	h.mu.Unlock()
	return Stats{
		Streams:  int64(streams),
		Watchers: h.live.Load(),
		Slow:     h.slow.Load(),
		Stalled:  h.stalled.Load(),
		Bytes:    max(h.holdings.bytes.Load()-h.holdings.sending.Load(), 0),
		Sending:  h.holdings.sending.Load(),
		Events:   h.events.Load(),
		Pending:  h.pending.Load(),
	}
}
