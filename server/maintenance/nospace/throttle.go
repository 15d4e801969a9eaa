package nospace

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
)

const (
	// The writes in flight may cost 1/inFlightPart of the spare space. They take space in both the WAL and the
	// database, and further writes follow them before the next measurement.
	inFlightPart = 8
	// leastInFlight lets over a hundred small writes share a sync, even if the disk has no spare space.
	leastInFlight = reserve.Last / 4
	// Writes up to smallCost, such as lease grants and the updates of an election, do not wait for larger ones.
	smallCost = 4 << 10
)

// Proposer adds a command to the log, and returns its result.
type Proposer interface {
	Propose(ctx context.Context, req *pb.InternalRaftRequest) (any, error)
}

// Throttle returns a Proposer that limits the writes in flight by the spare space of the disks. No measurement shows a
// write before it is applied, so concurrent writes would all pass Admit, and together take the reserve. A write
// waits up to timeout for its turn.
//
// It does not count the writes through other members, or those whose clients have given up.
func (g *Guard) Throttle(next Proposer, timeout time.Duration) Proposer {
	limit := func() int64 { return max(g.Disk.SpareBytes()/inFlightPart, leastInFlight) }
	return throttle{guard: g, next: next, small: newInFlight(limit, timeout), large: newInFlight(limit, timeout)}
}

type throttle struct {
	guard        *Guard
	next         Proposer
	small, large *inFlight
}

func (t throttle) Propose(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	cost := quota.Cost(req)
	if cost == 0 {
		return t.next.Propose(ctx, req)
	}
	class := t.large
	if cost <= smallCost {
		class = t.small
	}
	if err := class.enter(ctx, cost); err != nil {
		return nil, err
	}
	defer class.leave(cost)
	if t.guard.Disk.FullAfter(cost) { // the writes that went first may have filled the disk
		if err := t.guard.awaitDisk(ctx, req); err != nil {
			return nil, err
		}
	}
	return t.next.Propose(ctx, req)
}

// inFlight limits the total cost of the writes that are proposed and not yet answered. A write of any size enters while
// the total is below the limit, so small writes cannot starve a large one.
type inFlight struct {
	limit   func() int64
	timeout time.Duration
	total   atomic.Int64
	// Writes wait in order of arrival. Only the first holds the token in line, and leave wakes it through left.
	// Both channels have capacity 1.
	line, left chan struct{}
}

func newInFlight(limit func() int64, timeout time.Duration) *inFlight {
	return &inFlight{limit: limit, timeout: timeout, line: make(chan struct{}, 1), left: make(chan struct{}, 1)}
}

// enter counts a write until leave is called. It returns raftnode.ErrTooManyRequests if the others take too long.
func (f *inFlight) enter(ctx context.Context, cost int64) error {
	if len(f.line) == 0 && f.take(cost) {
		return nil
	}
	waitCtx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	select {
	case f.line <- struct{}{}:
		defer func() { <-f.line }()
	case <-waitCtx.Done():
		return cmp.Or(ctx.Err(), raftnode.ErrTooManyRequests)
	}
	for !f.take(cost) {
		select {
		case <-f.left:
		case <-waitCtx.Done():
			return cmp.Or(ctx.Err(), raftnode.ErrTooManyRequests)
		}
	}
	return nil
}

func (f *inFlight) take(cost int64) bool {
	for total := f.total.Load(); total < f.limit(); total = f.total.Load() {
		if f.total.CompareAndSwap(total, total+cost) {
			return true
		}
	}
	return false
}

func (f *inFlight) leave(cost int64) {
	f.total.Add(-cost)
	routine.Signal(f.left)
}
