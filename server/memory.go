package server

import (
	"cmp"
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/budget"
)

const (
	// The memory for receiving large requests is not part of the budget. Its size is 1/requestShare of the budget.
	requestShare = 6
	// memoryInterval is the interval at which Go's memory limit and the number of its processors are read.
	memoryInterval = 10 * time.Second
)

// memoryBytes returns the size of the budget.
func (s *Server) memoryBytes() int64 { return cmp.Or(s.limits.MemoryBytes, budget.OfProcess()) }

// followMemory keeps the budgets in proportion to Go's memory limit and to the number of its processors. Both can change at run time.
func (s *Server) followMemory(ctx context.Context) {
	for routine.Sleep(ctx, memoryInterval) == nil {
		s.budget.Resize(s.memoryBytes())
		s.requests.Resize(s.memoryBytes() / requestShare)
	}
}

// watchBytes returns the memory limit for the queues of all watchers. If clients do not read their events, gRPC also queues several times
// this amount. Therefore the limit must be low on machines with little memory.
func (s *Server) watchBytes() int {
	const least, most = 4 << 20, 64 << 20
	return int(min(max(s.budget.Largest()/8, least), most))
}

// batchBytes returns the size from which a batch is committed to the database at once. If the disk is slow, two batches wait for it, and
// their data is also in the log and in bbolt's pages. So a member with little memory needs small batches.
func (s *Server) batchBytes() int {
	const least, most = 1 << 20, 32 << 20
	return int(min(max(s.budget.Largest()/16, least), most))
}

// logBytes returns the memory for entries of the log. It is several times the size of a batch, whose entries stay until it is committed.
func (s *Server) logBytes() uint64 { return uint64(max(s.budget.Largest()/2, 8<<20)) }

// largeRequests implements grpcserver.Requests. Connections take turns when memory is short.
type largeRequests struct{ *budget.Budget }

func (r largeRequests) Reserve(ctx context.Context, client any, bytes int64) (release func(), err error) {
	reserved, err := r.Budget.Reserve(ctx, budget.Client{Connection: client}, min(bytes, r.Largest()))
	if err != nil {
		return nil, err
	}
	reserved.FreeProcessor() // only large reads need a processor; receiving a request needs memory alone
	return reserved.Release, nil
}
