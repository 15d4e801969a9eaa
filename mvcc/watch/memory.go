package watch

import (
	"sync/atomic"
	"time"
)

// Memory is a budget that a hub shares with other parts of the program. Its methods are called concurrently. They must
// not block, because their callers hold locks.
type Memory interface {
	// Take reserves n bytes, or returns false if there is no room for them.
	Take(n int64) bool
	// Give releases n reserved bytes.
	Give(n int64)
}

// watcherMemory is a Memory that also limits the memory of the watchers themselves.
type watcherMemory interface {
	// Keep reserves n bytes for a watcher, or returns false if watchers use too much memory.
	Keep(n int64) bool
	// Forget releases n bytes that Keep has reserved.
	Forget(n int64)
}

// watcherBytes is the approximate memory of a watcher without its keys.
const watcherBytes = 400

const (
	// overdraftBytes is the overdraft at which the hub stops reading history, and liveOverdraftBytes the one at which it stops
	// delivering new events. So clients that do not read the history do not delay new events. See holdings.
	overdraftBytes, liveOverdraftBytes = 4 << 20, 8 << 20
	// pieceBytes is the size of the pieces in which events are read from the history and sent to clients while the hub
	// is crowded. A revision is never split, so a piece can be larger.
	pieceBytes = 16 << 10
	// minSendingBytes is the smallest amount that a stream adds to holdings.sending. Smaller amounts do not matter, and
	// updating a counter that all streams share is expensive.
	minSendingBytes = 1 << 10
)

// holdings counts the memory of the events in the queues of all streams, and of those that are being sent: gRPC keeps them
// until the client has room for them. A batch that is in several queues or messages counts once.
//
// A batch for which there is no room is an overdraft. The hub adds such a batch only to empty queues whose clients have
// received everything else. So each client that reads makes progress. When the overdraft reaches its limit, the hub adds no more
// events to the queues. If it stays that high, the clients that do not read are disconnected.
type holdings struct {
	bytes     atomic.Int64
	overdraft atomic.Int64 // memory of the batches for which there was no room; included in bytes
	sending   atomic.Int64 // approximate memory of the events that are being sent; included in bytes

	// Guarded by Hub.mu.
	lastCheck time.Time // last time that reclaimLocked checked the streams
}

// charge must be called before a batch is added to any queue. It gives the caller the only reference to the batch, which the
// caller must release.
func (h *Hub) charge(b *batch) {
	b.references.Store(1)
	b.prev.charged.Store(0)
	if b.fits = h.takeBytes(b.bytes, int64(h.cfg.TotalBytes)); !b.fits {
		h.holdings.bytes.Add(b.bytes)
		h.holdings.overdraft.Add(b.bytes)
	}
}

// overdrawn reports whether there is no room for the batch, not even as an overdraft, because other batches have reached the
// limit. The batch must be charged.
func (h *Hub) overdrawn(b *batch, limit int64) bool {
	return !b.fits && h.holdings.overdraft.Load()-b.bytes >= limit
}

// takeBytes charges memory if the hub then has at most the given total. It returns false if there is no room.
func (h *Hub) takeBytes(bytes, most int64) bool {
	if h.holdings.bytes.Load()+bytes > most || h.cfg.Memory != nil && !h.cfg.Memory.Take(bytes) {
		return false
	}
	h.holdings.bytes.Add(bytes)
	return true
}

// giveBytes releases the memory that takeBytes has charged.
func (h *Hub) giveBytes(bytes int64) {
	h.holdings.bytes.Add(-bytes)
	if h.cfg.Memory != nil {
		h.cfg.Memory.Give(bytes)
	}
}

// mostPrevBytes limits the memory of the previous pairs of a batch, beyond the part that is included in batch.bytes. If there are
// more, each stream reads them itself, and sends them in pieces.
const mostPrevBytes = 4 << 20

// released is the value of batch.prev.charged after the last reference to the batch was released.
const released = -1

// chargePrev charges the memory of a previous pair to the hub until the last reference to the batch is released. It
// returns false if there is no room, or if the batch has too many of them for one message. The caller must hold batch.prev.
func (h *Hub) chargePrev(b *batch, bytes int64) bool {
	// Leave most of the memory to the events, because cached pairs only save reads.
	if b.prev.charged.Load()+bytes > mostPrevBytes || !h.takeBytes(bytes, int64(h.cfg.TotalBytes)/4) {
		return false
	}
	for {
		charged := b.prev.charged.Load()
		if charged == released { // the stream was closed while its reader was still using the batch
			h.giveBytes(bytes)
			return false
		}
		if b.prev.charged.CompareAndSwap(charged, charged+bytes) {
			return true
		}
	}
}

// releasePrev releases the memory of all previous pairs of a batch. to is the new value of batch.prev.charged.
func (h *Hub) releasePrev(b *batch, to int64) {
	for {
		charged := b.prev.charged.Load()
		if charged == released {
			return
		}
		if b.prev.charged.CompareAndSwap(charged, to) {
			if charged > 0 {
				h.giveBytes(charged)
			}
			return
		}
	}
}

// crowded reports whether much memory is in use. Streams then get and send events in small pieces, one after another. Large
// pieces are faster, but their memory can only be reclaimed by disconnecting the client once a stream has started to send
// them.
func (h *Hub) crowded() bool { return h.holdings.bytes.Load() >= int64(h.cfg.TotalBytes)/4 }

// release releases a reference to a batch.
func (h *Hub) release(b *batch) {
	if b.references.Add(-1) > 0 {
		return
	}
	h.releasePrev(b, released)
	if b.fits {
		h.giveBytes(b.bytes)
		return
	}
	h.holdings.bytes.Add(-b.bytes)
	if left := h.holdings.overdraft.Add(-b.bytes); left < overdraftBytes && left+b.bytes >= overdraftBytes {
		h.wakeCatchUp()
	}
}

// bytes returns the memory of the watcher, which is charged until it is cancelled.
func (w *watcher) bytes() int64 {
	keys := int64(len(w.span.key) + len(w.span.end))
	if w.allowed != nil {
		keys *= 2 // the function has a copy of the range
	}
	return watcherBytes + keys
}

func (h *Hub) reclaim() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reclaimLocked()
}

// reclaimLocked drops the events in all queues that have not been read for Config.ReclaimAfter. It reports whether
// there were such queues. If that is not enough, it disconnects the clients that have not received anything in this time,
// although events are being sent to them.
func (h *Hub) reclaimLocked() (found bool) {
	if time.Since(h.holdings.lastCheck) < h.cfg.ReclaimAfter {
		return false
	}
	h.holdings.lastCheck = time.Now()
	for s := range h.streams {
		found = s.reclaimLocked() || found
	}
	enough := found && h.holdings.overdraft.Load() < overdraftBytes
	for s := range h.streams {
		if disconnect := s.stuck(); disconnect != nil && !enough {
			h.wg.Go(disconnect) // it may block
		}
	}
	return found
}

// OnStuck sets the function that disconnects the client. The hub calls it when the client has received nothing for
// Config.ReclaimAfter, and others need the memory of the events that are being sent to it.
func (s *Stream) OnStuck(disconnect func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disconnect = disconnect
}

// stuck returns a function that disconnects the client if the client has received nothing since the last call, although events
// are being sent to it. Otherwise, it returns nil.
func (s *Stream) stuck() (disconnect func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.stuckAt
	s.stuckAt = -1
	if len(s.deliveries) > 0 {
		s.stuckAt = int64(s.received)
	}
	if s.stuckAt < 0 || s.stuckAt != last {
		return nil
	}
	return s.disconnect
}

// reclaimLocked drops the events in the queue if nothing was taken from it since the last call. When the client reads
// again, the watchers of these events continue from the history, starting with the first dropped event.
func (s *Stream) reclaimLocked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	waits := s.events > 0
	if !waits || !s.eventsAtLastCheck || s.pops != s.popsAtLastCheck {
		s.eventsAtLastCheck, s.popsAtLastCheck = waits, s.pops
		return false
	}
	dropped := make(map[*watcher]bool)
	for range s.queue.len() {
		e, _ := s.queue.pop()
		switch {
		case e.kind == kindEvents:
			if !dropped[e.w] && e.w.state != cancelled {
				s.hub.becomeStalledLocked(e.w, e.batch.firstRev())
			}
			dropped[e.w] = true
			s.hub.release(e.batch)
		case e.kind == kindProgress && len(dropped) > 0:
			// Drop progress responses that follow a dropped event. They would tell the client that it has received this
			// event.
			s.controls--
			s.room.Signal()
		default:
			s.queue.push(e)
		}
	}
	s.hub.pending.Add(int64(-s.events))
	s.bytes, s.events, s.charged = 0, 0, nil
	s.queue.trim(0)
	s.parked = forMemory
	return true
}
