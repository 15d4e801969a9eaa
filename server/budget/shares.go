package budget

import (
	"cmp"
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// The memory for receiving large requests is not part of the budget. Its size is 1/requestShare of the budget.
	requestShare = 6
	// followInterval is the interval at which Go's memory limit and the number of its processors are read.
	followInterval = 10 * time.Second
)

// Shares divides the memory of one member: it has the budgets, and sizes the buffers of the other parts.
type Shares struct {
	Responses *Budget
	Requests  LargeRequests
	fixed     int64
}

// NewShares returns budgets for the given memory. If that is 0, they are sized for the process.
func NewShares(bytes int64) Shares {
	s := Shares{fixed: bytes}
	s.Responses, s.Requests = New(s.bytes()), LargeRequests{New(s.bytes() / requestShare)}
	return s
}

func (s Shares) bytes() int64 { return cmp.Or(s.fixed, OfProcess()) }

// Follow keeps the budgets in proportion to Go's memory limit and to the number of its processors. Both can change at
// run time.
func (s Shares) Follow(ctx context.Context) {
	for routine.Sleep(ctx, followInterval) == nil {
		s.Responses.Resize(s.bytes())
		s.Requests.Resize(s.bytes() / requestShare)
	}
}

// WatchBytes returns the memory limit for the queues of all watchers. If clients do not read their events, gRPC also
// queues several times this amount. Therefore the limit must be low on machines with little memory.
func (s Shares) WatchBytes() int {
	const least, most = 4 << 20, 64 << 20
	return int(min(max(s.Responses.Largest()/8, least), most))
}

// BatchBytes returns the size from which a batch is committed to the database at once. If the disk is slow, two batches
// wait for it, and their data is also in the log and in bbolt's pages. So a member with little memory needs small
// batches.
func (s Shares) BatchBytes() int {
	const least, most = 1 << 20, 32 << 20
	return int(min(max(s.Responses.Largest()/16, least), most))
}

// LogBytes returns the memory for entries of the log. It is several times the size of a batch, whose entries stay until
// it is committed.
func (s Shares) LogBytes() uint64 { return uint64(max(s.Responses.Largest()/2, 8<<20)) }

// LargeRequests is the memory for large requests until they are answered. It implements grpcserver.Requests.
type LargeRequests struct{ *Budget }

// Reserve waits for the memory to receive a request. Connections take turns when memory is short.
func (r LargeRequests) Reserve(ctx context.Context, client any, bytes int64) (release func(), err error) {
	reserved, err := r.Budget.Reserve(ctx, Client{Connection: client}, min(bytes, r.Largest()))
	if err != nil {
		return nil, err
	}
	reserved.FreeProcessor() // only large reads need a processor; receiving a request needs memory alone
	return reserved.Release, nil
}
