package budget

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Queues may use at most 1/queueShare of the budget.
	queueShare = 5
	// Watchers may use at most 1/keepShare of the budget.
	keepShare = 2
	// While requests wait, small responses may still use 1/smallShare of the budget without waiting. The same limit applies separately to the
	// small responses that are being read, and to the waiting requests themselves.
	smallShare = 10
	// waitingBytes is the approximate memory of a waiting request. Most of it is the stack of its goroutine.
	waitingBytes = 12 << 10
	// patience is how long a client may receive nothing of its response. After that, the client is disconnected if other requests
	// wait for memory.
	patience = 5 * time.Second
	// leastRate is the minimum average rate of a client, in bytes per second. For each response, the client gets an additional time of
	// patience, so that it may pause once.
	leastRate = 2 << 20
	// checkInterval is the time between two checks for slow clients, which run while requests wait.
	checkInterval = time.Second
)

// ErrCrowded is returned by Admit if the waiting requests use too much memory themselves.
var ErrCrowded = errors.New("too many requests are waiting for memory")

// TooLargeError is returned for a request whose response is larger than the budget allows.
type TooLargeError struct {
	// Bytes is the size of the response, and Limit the largest possible size.
	Bytes, Limit int64
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the response would take about %d MiB of memory, and this member has %d MiB for responses: read the range in pages "+
		"(limit), or with RangeStream", e.Bytes>>20, e.Limit>>20)
}

// Client identifies the sender of a request, so that users and connections can take turns. Connection must be comparable.
type Client struct {
	User       string
	Connection any
	// Disconnect closes the connection. It is nil if that is not possible.
	Disconnect func()
	// Lifetime is canceled when the connection has closed, or when a gateway no longer needs the responses. This releases the memory of all
	// responses that are being sent. It may be nil.
	Lifetime context.Context
	// Copies is the number of copies of the response that a gateway keeps until the end of Lifetime, which must not be nil. 0 means that the
	// memory of each part is released as soon as the part is sent.
	Copies int64
	// Written returns the number of bytes that were written to the connection so far. If it is nil, only the release of a part
	// shows that the client receives data.
	Written func() int64
	// Progress returns the time at which a gateway began to write the latest part of the response to its client, or zero before the first
	// part. It is required if Copies is not 0, and must not call methods of the budget.
	Progress func() time.Time
}

// Budget manages the memory for the requests of all clients, and the processors for large reads. All methods are safe for concurrent use.
//
// Invariants: the memory in use is the sum of the fields answers, queues and kept. If requests wait, the first one lacks either memory or a
// processor.
type Budget struct {
	total  atomic.Int64 // size of the budget; Resize changes it
	queues atomic.Int64
	kept   atomic.Int64 // memory that Keep has reserved
	inLine atomic.Int64 // number of waiting requests
	brief  atomic.Int64 // memory that BeginSmall has granted; not included in answers

	mu         sync.Mutex
	answers    int64 // memory of responses
	small      int64 // the part of answers that TryReserve has granted
	processors int   // number of processors that large reads may use; Resize updates it
	reading    int   // number of requests that have a processor
	line       turns // the waiting requests
	reserved   map[*Reservation]struct{}
	check      *time.Timer // active while requests wait

	waited, refused, dropped int64
}

// New returns a budget of total bytes. Large reads may use half of Go's processors, but at least one.
func New(total int64) *Budget {
	b := &Budget{processors: readers(), reserved: make(map[*Reservation]struct{})}
	b.total.Store(total)
	b.check = time.AfterFunc(math.MaxInt64, b.dropSlow)
	b.check.Stop()
	return b
}

// readers returns the number of processors that large reads may use.
func readers() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// Resize changes the size of the budget. It also reads the number of Go's processors again, which follows the limit of the cgroup. What is
// already reserved stays reserved.
func (b *Budget) Resize(total int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total.Store(total)
	b.processors = readers()
	b.admitLocked()
}

// Largest returns the size of the largest possible response.
func (b *Budget) Largest() int64 { return b.total.Load() - b.mostQueues() }

// mostQueues returns the maximum memory of all queues.
func (b *Budget) mostQueues() int64 { return b.total.Load() / queueShare }

// mostSmall returns the memory that small responses may use while requests wait.
func (b *Budget) mostSmall() int64 { return b.total.Load() / smallShare }

// Reserve blocks until there is memory for a response of the given size and a processor to read it, or ctx is done.
func (b *Budget) Reserve(ctx context.Context, client Client, bytes int64) (*Reservation, error) {
	return b.reserve(ctx, client, bytes, false)
}

// Admit is like Reserve, but returns ErrCrowded if many requests are waiting and one of them came from the same connection.
func (b *Budget) Admit(ctx context.Context, client Client, bytes int64) (*Reservation, error) {
	return b.reserve(ctx, client, bytes, true)
}

func (b *Budget) reserve(ctx context.Context, client Client, bytes int64, mayRefuse bool) (*Reservation, error) {
	b.mu.Lock()
	if largest := b.Largest(); bytes > largest {
		b.refused++
		b.mu.Unlock()
		return nil, &TooLargeError{Bytes: bytes, Limit: largest}
	}
	if mayRefuse && int64(b.line.len())*waitingBytes >= b.mostSmall() && b.line.has(client) {
		b.refused++
		b.mu.Unlock()
		return nil, ErrCrowded
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, granted: make(chan struct{})}
	b.line.push(r)
	// admitLocked grants r if possible. If not, it counts r in inLine, so that Give grants r later.
	b.admitLocked()
	select {
	case <-r.granted:
	default:
		b.waited++
		if b.line.len() == 1 {
			b.check.Reset(checkInterval)
		}
	}
	b.mu.Unlock()
	select {
	case <-r.granted:
		return r, nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	inLine := b.line.leave(r)
	// The request after r may need less memory, so that it can start now.
	b.admitLocked()
	b.mu.Unlock()
	if !inLine {
		r.Release()
	}
	return nil, ctx.Err()
}

// BeginSmall must be called before a small response is read without a reservation. It returns false if too many of them are being
// read. After the read, the caller must call EndSmall, unless BeginSmall has returned false.
func (b *Budget) BeginSmall(bytes int64) bool {
	if b.brief.Add(bytes) <= b.mostSmall() {
		return true
	}
	b.brief.Add(-bytes)
	return false
}

// EndSmall ends a read that BeginSmall has allowed.
func (b *Budget) EndSmall(bytes int64) { b.brief.Add(-bytes) }

// TryReserve reserves memory for a small response that was already read. It never blocks, and returns nil if there is no room. Most of the
// time, a small response need not wait for large ones.
func (b *Budget) TryReserve(client Client, bytes int64) *Reservation {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.line.len() > 0 && b.small+bytes > b.mostSmall() || b.usedLocked()+bytes > b.total.Load() {
		return nil
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, small: true}
	b.answers += bytes
	b.small += bytes
	b.reserved[r] = struct{}{}
	return r
}

// TryReserveSpare reserves memory that a response can do without, such as a piece of its compressed copy. It never blocks, and returns nil
// if there is no room or if requests wait.
func (b *Budget) TryReserveSpare(client Client, bytes int64) *Reservation {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.line.len() > 0 || b.usedLocked()+bytes > b.total.Load() {
		return nil
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, spare: true}
	b.answers += bytes
	b.reserved[r] = struct{}{}
	return r
}

// admitLocked grants waiting requests in turn, until one does not fit. Later requests that would fit have to wait too,
// since a large request might otherwise wait forever.
func (b *Budget) admitLocked() {
	b.inLine.Store(int64(b.line.len()))
	defer func() { b.inLine.Store(int64(b.line.len())) }()
	for b.reading < b.processors {
		r := b.line.first()
		if r == nil || !b.fitsLocked(r) {
			return
		}
		b.line.serve(r)
		b.reading++
		r.reading, r.since = true, time.Now()
		b.answers += r.bytes
		b.reserved[r] = struct{}{}
		close(r.granted)
	}
}

// fitsLocked reports whether there is memory for r. A request always fits if no other response uses memory, except for a few small ones.
// Without this rule, a waiting request that is larger than the budget after a Resize would block all others until its deadline.
func (b *Budget) fitsLocked(r *Reservation) bool {
	return b.answers == b.small && b.small <= b.mostSmall() || b.usedLocked()+r.bytes <= b.total.Load()
}

func (b *Budget) usedLocked() int64 { return b.answers + b.queues.Load() + b.kept.Load() }

// dropSlow disconnects slow clients if their memory is needed for a waiting request.
func (b *Budget) dropSlow() {
	now := time.Now()
	var slow []func()
	b.mu.Lock()
	if first := b.line.first(); first != nil {
		b.check.Reset(checkInterval)
		for r := range b.reserved {
			if !b.fitsLocked(first) && r.isSlowLocked(now) && r.client.Disconnect != nil {
				slow = append(slow, r.client.Disconnect)
				r.client.Disconnect = nil
				b.dropped++
			}
		}
	}
	b.mu.Unlock()
	for _, disconnect := range slow {
		disconnect()
	}
}

// Drop disconnects a client that receives nothing, although others need the memory of the data that is being sent to it.
func (b *Budget) Drop(client Client) {
	if b != nil {
		b.mu.Lock()
		b.dropped++
		b.mu.Unlock()
	}
	client.Disconnect()
}

// Take reserves memory for a queue, and reports whether there was room. It never blocks, because every put calls it.
// Responses may reserve the rest of the budget at the same moment, so usage can exceed the budget slightly for a short time.
func (b *Budget) Take(bytes int64) bool { return b.take(bytes, b.mostQueues()) }

// TakeSpare is like Take, but reserves memory only if half of the memory for queues remains free. It is for short uses that
// must not delay the queues.
func (b *Budget) TakeSpare(bytes int64) bool { return b.take(bytes, b.mostQueues()/2) }

func (b *Budget) take(bytes, most int64) bool {
	for {
		used := b.queues.Load()
		if used+bytes > most {
			return false
		}
		if b.queues.CompareAndSwap(used, used+bytes) {
			return true
		}
	}
}

// Keep reserves memory for a watcher, which a client may keep as long as it is connected. It reports whether there was room. It never
// blocks, and does not depend on the queues.
func (b *Budget) Keep(bytes int64) bool {
	if b.kept.Add(bytes) <= b.total.Load()/keepShare {
		return true
	}
	b.kept.Add(-bytes)
	return false
}

// Forget releases memory that Keep has reserved.
func (b *Budget) Forget(bytes int64) { b.give(&b.kept, bytes) }

// Give releases memory that Take or TakeSpare has reserved.
func (b *Budget) Give(bytes int64) { b.give(&b.queues, bytes) }

func (b *Budget) give(from *atomic.Int64, bytes int64) {
	from.Add(-bytes)
	if b.inLine.Load() > 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.admitLocked()
	}
}

// Stats describes a budget. The counters start at zero when the budget is created.
type Stats struct {
	// Total is the size of the budget in bytes. Answers and Queues are the bytes in use by responses, and by watchers and queues.
	Total, Answers, Queues int64
	// Waiting is the number of waiting requests.
	Waiting int
	// Waited counts the requests that had to wait, Refused those whose response was too large or that could not wait because too many others
	// did, and Dropped those whose client was disconnected because it did not receive the response.
	Waited, Refused, Dropped int64
}

// Stats returns the current numbers.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{
		Total: b.total.Load(), Answers: b.answers, Queues: b.queues.Load() + b.kept.Load(), Waiting: b.line.len(),
		Waited: b.waited, Refused: b.refused, Dropped: b.dropped,
	}
}

// Reservation is the memory for one response and, until the response has been read, a processor. Very small responses need no
// reservation, and have a nil *Reservation, on which FreeProcessor and Release do nothing.
type Reservation struct {
	budget  *Budget
	client  Client
	granted chan struct{} // closed when the reservation is granted; nil if small or spare
	small   bool          // granted by TryReserve
	spare   bool          // granted by TryReserveSpare

	// The fields below are guarded by Budget.mu.
	bytes   int64     // bytes not yet released
	reading bool      // whether the request has a processor
	since   time.Time // time at which the request received the processor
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

func (r *Reservation) isSlowLocked(now time.Time) bool {
	if r.due.IsZero() {
		return false
	}
	if r.client.Written != nil && !r.progress.IsZero() {
		// A client may receive steadily, although no part is released: a large response may consist of a single part, and thousands of
		// small ones may share a connection.
		if written := r.client.Written(); written != r.writtenLast {
			r.writtenLast, r.grew = written, now
		}
		late := now.Sub(r.progress) - patience
		overdue := !r.small && !r.spare && now.After(r.due)
		return overdue || now.Sub(r.grew) > patience || float64(r.writtenLast-r.writtenBefore) < leastRate*late.Seconds()
	}
	progress := r.progress
	if r.client.Copies > 0 {
		progress = r.client.Progress() // zero while the gateway converts the response
	}
	return now.After(r.due) || !progress.IsZero() && now.Sub(progress) > patience
}

func (r *Reservation) noteProgressLocked() {
	r.progress = time.Now()
	if r.client.Written != nil {
		r.writtenBefore = r.client.Written()
		r.writtenLast, r.grew = r.writtenBefore, r.progress
	}
}

// FreeProcessor releases the processor, but keeps the memory. Call it before proposing a command that returns keys. These are read when the
// command is applied, and until then the request would keep the processor, even while the proposal waits for a leader.
func (r *Reservation) FreeProcessor() {
	if r == nil {
		return
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.freeProcessorLocked()
	r.budget.admitLocked()
}

// Send must be called when the response is complete. bytes is the size of the response. Send releases the memory that
// was reserved beyond this size, and limits the time in which the client must receive the response. If the connection
// closes, the rest of the memory is released, because grpc-go does not free data that it could not send.
//
// After a read of 10 ms, the processor stays reserved for another 10 ms. In this time, small requests that have arrived
// during the read can run before the next large one. This shortens the longest waits of small requests by a fifth, and
// does not reduce the throughput of large reads.
func (r *Reservation) Send(bytes int64) {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	r.noteProgressLocked()
	if took := r.progress.Sub(r.since); r.reading && took > 0 {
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
	b.admitLocked()
}

// Split moves a part of the memory to a new reservation, for a response that is sent in pieces. Reserving memory for each piece instead could
// block forever: other responses that also wait for their next piece might use all memory.
func (r *Reservation) Split(bytes int64) *Reservation {
	if r == nil {
		return nil
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	part := &Reservation{budget: r.budget, client: r.client, small: r.small, bytes: min(bytes, r.bytes)}
	part.client.Copies = 0 // a gateway forwards each piece before it receives the next one
	r.bytes -= part.bytes
	r.budget.reserved[part] = struct{}{}
	return part
}

// SendPart calls send, which sends a part of a response that needs all of its memory until the end. If send blocks for longer than
// patience, the client counts as slow.
func (r *Reservation) SendPart(send func() error) error {
	if r == nil {
		return send()
	}
	r.expect(time.Now().Add(patience))
	defer r.expect(time.Time{})
	return send()
}

// expect sets the time by which the client must have received something, or zero if nothing is being sent.
func (r *Reservation) expect(due time.Time) {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.due = due
}

// Give releases the memory of a part that the client has received. If a gateway has received it, the memory stays reserved.
func (r *Reservation) Give(bytes int64) {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.noteProgressLocked()
	if r.client.Copies > 0 {
		return
	}
	r.giveLocked(bytes)
	r.budget.admitLocked()
}

// Release releases the processor and all memory. It may be called more than once.
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.freeProcessorLocked()
	r.giveLocked(r.bytes)
	r.budget.admitLocked()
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
	r.budget.answers -= bytes
	if r.small {
		r.budget.small -= bytes
	}
	if r.bytes == 0 {
		delete(r.budget.reserved, r)
		if r.outlive != nil {
			r.outlive()
		}
	}
}
