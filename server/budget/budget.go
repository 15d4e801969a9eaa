package budget

import (
	"context"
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
	// Unlisted responses may use 1/unlistedShare of the budget.
	unlistedShare = 50
	// waitingBytes is the approximate memory of a waiting request. Most of it is the stack of its goroutine.
	waitingBytes = 12 << 10
)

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
// Invariants: the memory in use is the sum of the fields answers, unlisted, queues and kept. If requests wait, the
// first one lacks either memory or a processor.
type Budget struct {
	// Served returns a number that grows with each request that the member serves. Set it before the first reservation.
	Served func() int64

	total    atomic.Int64 // size of the budget; Resize changes it
	answers  atomic.Int64 // memory of the responses in reserved; changed only under mu
	unlisted atomic.Int64 // memory of the other responses
	queues   atomic.Int64
	kept     atomic.Int64 // memory that Keep has reserved
	inLine   atomic.Int64 // number of waiting requests
	brief    atomic.Int64 // memory that BeginSmall has granted; not included in answers

	mu         sync.Mutex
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
	b.Served = func() int64 { return 0 }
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

func (b *Budget) used() int64 {
	return b.answers.Load() + b.unlisted.Load() + b.queues.Load() + b.kept.Load()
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
		Total: b.total.Load(), Answers: b.answers.Load() + b.unlisted.Load(), Queues: b.queues.Load() + b.kept.Load(),
		Waiting: b.line.len(), Waited: b.waited, Refused: b.refused, Dropped: b.dropped,
	}
}
