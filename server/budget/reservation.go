package budget

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Reservation is the memory for one response and, until the response has been read, a processor. Very small responses need no
// reservation, and have a nil *Reservation, on which FreeProcessor and Release do nothing.
type Reservation struct {
	budget   *Budget
	client   Client
	granted  chan struct{} // closed when the reservation is granted; nil unless it comes from Reserve or Admit
	unlisted bool          // granted by TryReserve, and not in Budget.reserved; see the package comment
	small    bool          // granted by TryReserve otherwise
	spare    bool          // granted by TryReserveSpare

	// own guards the fields below if the reservation is unlisted, and Budget.mu otherwise. own is taken first.
	own     sync.Mutex
	bytes   int64     // bytes not yet released
	reading bool      // whether the request has a processor
	since   time.Time // time at which the request received the processor
	served  int64     // the value of Budget.Served at that time
	// due is the time by which the client must have received the response; zero while nothing is being sent. progress
	// is the time at which it last received a part.
	due, progress time.Time
	// writtenBefore is the value of Client.Written at the time progress.
	writtenBefore int64
	// writtenLast is the latest known value of Client.Written, and grew is the time at which it was first seen.
	writtenLast int64
	grew        time.Time
	// outlive prevents the release at the end of Client.Lifetime; nil before Send.
	outlive func() bool
}

func (r *Reservation) lock() {
	if r.unlisted {
		r.own.Lock()
	} else {
		r.budget.mu.Lock()
	}
}

// unlock ends a change of the reservation, which may have made room for waiting requests.
func (r *Reservation) unlock() {
	if r.unlisted {
		r.own.Unlock() // giveLocked has admitted them
		return
	}
	r.budget.admitLocked()
	r.budget.mu.Unlock()
}

// FreeProcessor releases the processor, but keeps the memory. Call it before proposing a command that returns keys. These are read when the
// command is applied, and until then the request would keep the processor, even while the proposal waits for a leader.
func (r *Reservation) FreeProcessor() {
	if r == nil {
		return
	}
	r.lock()
	defer r.unlock()
	r.freeProcessorLocked()
}

// TryDouble doubles the memory of a reservation whose size is only an estimate, and reports whether it has done so. It
// does so only while memory is plentiful: no request waits, and half of the budget stays free. A reservation for a
// small response never grows.
func (r *Reservation) TryDouble() bool {
	r.lock()
	defer r.unlock()
	b := r.budget
	if r.granted == nil || b.line.len() > 0 || b.used()+r.bytes > b.total.Load()/2 {
		return false
	}
	r.giveLocked(-r.bytes)
	return true
}

// Send must be called when the response is complete. bytes is the size of the response. Send releases the memory that
// was reserved beyond this size, and limits the time in which the client must receive the response. If the connection
// closes, the rest of the memory is released, because grpc-go does not free data that it could not send.
//
// After a read of 10 ms, a contested processor stays reserved for another 10 ms. In this time, small requests that have
// arrived during the read can run before the next large one. This shortens their longest waits by a fifth. Otherwise
// the processor is free at once, so that a stream on an idle member does not rest for half of its time.
func (r *Reservation) Send(bytes int64) {
	r.lock()
	defer r.unlock()
	r.noteProgressLocked()
	if took := r.progress.Sub(r.since); r.reading && took > 0 && r.contestedLocked() {
		time.AfterFunc(took, r.FreeProcessor)
	} else {
		r.freeProcessorLocked()
	}
	if r.client.Copies > 0 {
		bytes = min(r.client.Copies*bytes, r.bytes)
	}
	r.due = r.progress.Add(patience + time.Duration(float64(bytes)/leastRate*float64(time.Second)))
	r.giveLocked(r.bytes - bytes)
	if r.client.Lifetime != nil && r.bytes > 0 {
		r.outlive = context.AfterFunc(r.client.Lifetime, r.Release)
	}
}

// contestedLocked reports whether other large reads wait, or other requests have run beside this read. With a single
// processor, they may not have had their turn yet.
func (r *Reservation) contestedLocked() bool {
	others := r.budget.Served() - r.served - 1 // a call may be counted before its response is encoded
	return r.budget.line.len() > 0 || others > 0 || runtime.GOMAXPROCS(0) == 1
}

// Split moves a part of the memory to a new reservation, for a response that is sent in pieces. Reserving memory for each piece instead could
// block forever: other responses that also wait for their next piece might use all memory.
func (r *Reservation) Split(bytes int64) *Reservation {
	if r == nil {
		return nil
	}
	r.lock()
	defer r.unlock()
	part := &Reservation{budget: r.budget, client: r.client, small: r.small, unlisted: r.unlisted}
	part.bytes = min(bytes, r.bytes)
	part.client.Copies = 0 // a gateway forwards each piece before it receives the next one
	r.bytes -= part.bytes
	if !part.unlisted {
		r.budget.reserved[part] = struct{}{}
	}
	return part
}

// Give releases the memory of a part that the client has received. If a gateway has received it, the memory stays reserved.
func (r *Reservation) Give(bytes int64) {
	r.lock()
	defer r.unlock()
	r.noteProgressLocked()
	if r.client.Copies > 0 {
		return
	}
	r.giveLocked(bytes)
}

// Release releases the processor and all memory. It may be called more than once.
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	r.lock()
	defer r.unlock()
	r.freeProcessorLocked()
	r.giveLocked(r.bytes)
}

func (r *Reservation) freeProcessorLocked() {
	if r.reading {
		r.reading = false
		r.budget.reading--
	}
}

// giveLocked releases at most the remaining memory. A negative number reserves more, for a response that turned out larger than expected.
func (r *Reservation) giveLocked(bytes int64) {
	bytes = min(bytes, r.bytes)
	r.bytes -= bytes
	if r.bytes == 0 && r.outlive != nil {
		r.outlive()
	}
	b := r.budget
	if r.unlisted {
		b.give(&b.unlisted, bytes)
		return
	}
	b.answers.Add(-bytes)
	if r.small {
		b.small -= bytes
	}
	if r.bytes == 0 {
		delete(b.reserved, r)
	}
}
