package nospace

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// Guard implements rpc.Admission. It raises the NOSPACE alarm of one member: if a request would exceed the quota,
// if the database has outgrown it, or if a disk is nearly full. Package quota defines the limits and the alarms, and
// package room decides whether a write can wait instead.
type Guard struct {
	// Withdrawn reports whether this member refuses clients because of damage. It cannot defragment then, and its file
	// is no reason to stop the writes of the others.
	Withdrawn func() bool
	Limit     quota.Limit
	Disk      *quota.DiskSpace
	// These fields must be set before any method other than Grown is called.
	ID      uint64
	Log     proposal.Log
	Backend *backend.Backend
	Files   vfs.FS
	// MakesRoom reports whether maintenance will make room for a write of the given cost, and asks it to.
	MakesRoom func(ctx context.Context, cost int64) bool
	// WaitsFor describes what must happen before there is room.
	WaitsFor func() string

	logger *zap.Logger
	// exceed wakes WatchQuota, and full wakes WatchDisk. Both have capacity 1.
	exceed, full chan struct{}
	// raising has capacity 1. It holds a value while the alarm is proposed, so that concurrent requests propose it only once.
	raising chan struct{}
	// forDisk is set while the alarm may be one that this member has raised for its disk; see markFile.
	forDisk atomic.Bool
	// spared is set while the other members continue without this one, whose disk is nearly full.
	spared atomic.Bool
	// waiting is the number of writes that wait for room, and logged the time of the last log line about them.
	waiting atomic.Int64
	logged  lastTime
	// filled is nil while the file has room.
	filled atomic.Pointer[filledFile]
}

// NewGuard returns a Guard whose remaining fields the caller must set.
func NewGuard(limit quota.Limit, disk *quota.DiskSpace, logger *zap.Logger) *Guard {
	return &Guard{
		Limit: limit, Disk: disk, logger: logger, exceed: make(chan struct{}, 1), full: make(chan struct{}, 1), raising: make(chan struct{}, 1),
	}
}

// Grown is called after the database file has grown. It checks the quota and the disks.
func (g *Guard) Grown(fileBytes int64) {
	g.forgetReplaced(fileBytes)
	if limit := g.Limit.Bytes(); limit >= 0 && fileBytes >= limit {
		g.fullFor(fileBytes)
		routine.Signal(g.exceed)
	}
	if g.Disk.Measure().Full() != nil {
		routine.Signal(g.full)
	}
}

// raiseTimeout limits an attempt to raise the alarm. The attempt fails if there is no leader, or if the disk has no room for the log.
const raiseTimeout = 5 * time.Second

// leaderlessTimeout replaces raiseTimeout while there is no leader. It is long enough for a usual election, and short enough for the refusal
// to reach etcdctl, which waits for 5 s.
const leaderlessTimeout = 3 * time.Second

// Admit returns an error if a request would exceed the quota. It returns when the alarm has been applied, so the client finds the alarm,
// and cannot disarm it too early. If the alarm cannot be raised, the request is refused anyway, and the next one tries again.
//
// Near the quota, a request first waits for the room that maintenance makes; see awaitRoom.
//
// While a disk is nearly full, a request waits for the decision of WatchDisk; see awaitDisk.
func (g *Guard) Admit(ctx context.Context, req *pb.InternalRaftRequest) error {
	cost := quota.Cost(req)
	if limit := g.Limit.Bytes(); cost > 0 && limit >= 0 {
		g.Backend.CommitNear(limit)
	}
	promised, err := g.awaitRoom(ctx, req, cost)
	if err != nil {
		return err
	}
	if !promised && g.Limit.Admit(req) != nil {
		// A defragmentation may make room while the request waits. The request is then admitted.
		fits := false
		due := func() bool { fits = g.Limit.Admit(req) == nil || g.MakesRoom(ctx, cost); return !fits }
		g.raiseForQuota(ctx, due)
		if !fits {
			return quota.ErrNoSpace
		}
	}
	if cost == 0 {
		return nil
	}
	return g.awaitDisk(ctx, req)
}

// Raise raises the alarm for the quota, if due still returns true when this member has caught up.
func (g *Guard) Raise(ctx context.Context, due func() bool) { g.raiseForQuota(ctx, due) }

func (g *Guard) raiseForQuota(ctx context.Context, due func() bool) (ok bool) {
	return g.raise(ctx, false, due, g.outgrown, "message exceeded backend quota; raising alarm",
		zap.Int64("quota-size-bytes", g.Limit.Bytes()), zap.Int64("size-bytes", g.Limit.Size()))
}

// raise raises the alarm, unless it is raised already or due returns false. It reports whether the attempt has ended without a failure.
//
// An operator may disarm the alarm of another member while the proposal is in flight. Apply cannot refuse the proposal then, because etcd
// and earlier releases would accept it. So raise lowers such an alarm again, unless dueAgain returns true.
func (g *Guard) raise(
	caller context.Context, forDisk bool, due, dueAgain func() bool, reason string, fields ...zap.Field,
) (ok bool) {
	ctx, cancel := context.WithTimeout(caller, raiseTimeout)
	defer cancel()
	defer time.AfterFunc(leaderlessTimeout, func() {
		for g.Log.Node.Lead() != 0 && ctx.Err() == nil {
			_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
		}
		cancel()
	}).Stop()
	// The alarm may have been disarmed a moment ago through another member.
	if g.Log.Node.LinearizableRead(ctx) != nil {
		return false
	}
	disarms := g.Log.Alarms.Disarms()
	outdated := func() bool { return g.Log.Alarms.Disarms() != disarms && !dueAgain() }
	if !g.lock(ctx) {
		return false
	}
	defer g.unlock()
	if g.Log.Alarms.Raised(Alarm(g.ID)) || !due() || outdated() {
		return true
	}
	g.logger.Warn(reason, fields...)
	g.mark(forDisk)
	err := g.propose(ctx, pb.AlarmRequest_ACTIVATE)
	if err == nil && outdated() && g.Log.Alarms.Raised(Alarm(g.ID)) {
		g.logger.Info("a disarm overtook the NOSPACE alarm of this member; lowering it")
		if err := g.propose(ctx, pb.AlarmRequest_DEACTIVATE); err != nil {
			g.logger.Warn("failed to lower the NOSPACE alarm; disarm it again", zap.Error(err))
		}
	}
	if err != nil && caller.Err() == nil {
		g.logger.Warn("failed to raise the NOSPACE alarm", zap.Error(err))
	}
	return err == nil
}

// lock takes g.raising. It reports false if ctx ends first.
func (g *Guard) lock(ctx context.Context) bool {
	select {
	case g.raising <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (g *Guard) unlock() { <-g.raising }

func (g *Guard) propose(ctx context.Context, action pb.AlarmRequest_AlarmAction) error {
	return g.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, MemberID: g.ID, Alarm: pb.AlarmType_NOSPACE}})
}

// Alarm returns the alarm that a member without space raises.
func Alarm(member uint64) quota.Alarm {
	return quota.Alarm{Member: member, Type: pb.AlarmType_NOSPACE}
}

// WatchQuota raises NOSPACE when the database has grown beyond the quota, because other members admitted requests.
//
// Call it once the member has caught up after its start, and has reset Alarms.Written. The writes that a start replays
// were accepted earlier, perhaps under a larger quota. If they raised the alarm, a start with a wrong flag would leave
// the cluster read-only after a crash, but not after a clean stop.
func (g *Guard) WatchQuota(ctx context.Context) {
	for range routine.Each(ctx, g.exceed) {
		if !g.raiseForQuota(ctx, func() bool { return !g.Withdrawn() && g.outgrown() && !g.MakesRoom(ctx, 0) }) {
			routine.Signal(g.exceed)
			_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
		}
	}
}

// outgrown reports whether the database exceeds the quota, and has been written to since the start and the last disarm.
// The file also grows when earlier writes are committed, and when deletions and compactions copy pages. An operator has
// already answered this growth with the disarm.
func (g *Guard) outgrown() bool {
	return g.Log.Alarms.Written() && g.Limit.Size() >= g.Limit.Bytes()
}
