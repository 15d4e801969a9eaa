package raftnode

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Memory is a budget in bytes that several consumers share. Its methods are safe for concurrent use.
type Memory interface {
	// Take reserves n bytes and reports whether there was room for them. It does not block.
	Take(n int64) bool
	// Give returns n reserved bytes to the budget.
	Give(n int64)
}

// isClientWrite reports whether a command is a client's write: a Put, Txn or DeleteRange. The server itself never proposes these. All other
// commands, such as those for leases, alarms, maintenance and members, are small. They are admitted immediately and proposed first.
func isClientWrite(r *pb.InternalRaftRequest) bool {
	return r.Put != nil || r.Txn != nil || r.DeleteRange != nil
}

// admission delays clients' calls until there is room for their commands. Rejecting the calls would not reduce the load, because clients
// retry immediately.
type admission struct {
	cfg     *Config
	indexes *indexes
	waiters *waiters
	life    *lifetime

	small, large sizeClass
	queued       atomic.Int64 // number of calls that wait for room
}

// sizeClass is the state of the admission for one class of clients' commands: the small or the large ones.
type sizeClass struct {
	admitted atomic.Int64 // total size of the commands that are admitted and wait for a result
	// Calls wait for room in order of arrival: each call sends a token to the channel line, which has space for only one. So the first call
	// looks for room, while the others block.
	line  chan struct{} // capacity 1
	freed chan struct{} // capacity 1; a token means that there may be room again
}

func newSizeClass() sizeClass {
	return sizeClass{line: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
}

func newAdmission(n *Node) *admission {
	return &admission{
		cfg: n.cfg, indexes: &n.indexes, waiters: &n.waiters, life: n.life, small: newSizeClass(), large: newSizeClass(),
	}
}

// admitOther admits a command that is not a client's write.
func (a *admission) admitOther() error {
	if a.life.isStopping() {
		return a.life.stopped()
	}
	if a.waiters.len() >= 2*maxPending {
		return ErrTooManyRequests
	}
	return nil
}

// enter blocks until there is room for a client's command of size bytes, and reserves this room until leave is called. It returns
// ErrTooManyRequests if there is no room within the request timeout.
func (a *admission) enter(ctx context.Context, size int) error {
	if a.life.isStopping() {
		return a.life.stopped()
	}
	if (size <= smallBytes || a.queued.Load() == 0) && a.take(size) {
		return nil
	}
	defer a.queued.Add(-1)
	if a.queued.Add(1) > maxPending {
		return ErrTooManyRequests
	}
	limited, cancel := context.WithTimeout(ctx, a.cfg.RequestTimeout)
	defer cancel()
	class := a.class(size)
	select {
	case class.line <- struct{}{}:
	case <-limited.Done():
		return a.gaveUp(ctx)
	case <-a.life.stopping:
		return a.life.stopped()
	}
	defer func() { <-class.line }()
	return a.await(ctx, limited, size)
}

// await blocks until there is room for size bytes, and reserves it. Only the first call in a line runs await.
func (a *admission) await(ctx, limited context.Context, size int) error {
	// Other consumers of the memory budget do not signal when they return memory. So look for room on every tick, too.
	look := time.NewTicker(a.cfg.TickInterval)
	defer look.Stop()
	for !a.take(size) {
		select {
		case <-a.class(size).freed:
		case <-look.C:
		case <-limited.Done():
			return a.gaveUp(ctx)
		case <-a.life.stopping:
			return a.life.stopped()
		}
	}
	return nil
}

func (a *admission) gaveUp(ctx context.Context) error {
	return cmp.Or(ctx.Err(), ErrTooManyRequests)
}

// take reserves size bytes and reports whether there was room.
func (a *admission) take(size int) bool {
	if a.indexes.committed.Load() > a.indexes.applied.Load()+maxUnapplied || a.waiters.len() >= maxPending {
		return false
	}
	admitted := &a.class(size).admitted
	if admitted.Add(int64(size)) > maxPendingBytes {
		admitted.Add(-int64(size))
		return false
	}
	if size > smallBytes && a.cfg.Memory != nil && !a.cfg.Memory.Take(copies*int64(size)) {
		admitted.Add(-int64(size))
		return false
	}
	return true
}

func (a *admission) class(size int) *sizeClass {
	if size <= smallBytes {
		return &a.small
	}
	return &a.large
}

func (a *admission) leave(size int) {
	a.class(size).admitted.Add(-int64(size))
	if size > smallBytes && a.cfg.Memory != nil {
		a.cfg.Memory.Give(copies * int64(size))
	}
	if a.queued.Load() > 0 {
		signal(a.small.freed)
		signal(a.large.freed)
	}
}
