// Package nospace decides when a member raises its NOSPACE alarm: if a request would exceed the quota, if the database has outgrown it, or if a
// disk is nearly full. Package quota defines the limits and the alarms.
package nospace

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/proposal"
)

// Guard raises the NOSPACE alarm of one member. It implements rpc.Admission.
type Guard struct {
	Limit quota.Limit
	Disk  *quota.DiskSpace
	// ID, Log and Backend must be set before Admit or Run is called. Grown does not need them.
	ID      uint64
	Log     proposal.Log
	Backend *backend.Backend

	logger *zap.Logger
	// These channels wake Run: exceed if the file has grown beyond the quota, and full if a disk is nearly full. Both have capacity 1.
	exceed, full chan struct{}
	// raising has capacity 1. It holds a value while the alarm is proposed, so that concurrent requests propose it only once.
	raising chan struct{}
}

// New returns a Guard without ID, Log and Backend.
func New(limit quota.Limit, disk *quota.DiskSpace, logger *zap.Logger) *Guard {
	return &Guard{
		Limit: limit, Disk: disk, logger: logger, exceed: make(chan struct{}, 1), full: make(chan struct{}, 1), raising: make(chan struct{}, 1),
	}
}

// alone reports whether this member is the only voter.
func (g *Guard) alone() bool { return len(g.Log.Cluster.ConfState().GetVoters()) == 1 }

// Grown is called after the database file has grown. It wakes Run if the file exceeds the quota, or if a disk is nearly full.
func (g *Guard) Grown(fileBytes int64) {
	if limit := g.Limit.Bytes(); limit >= 0 && fileBytes >= limit {
		routine.Signal(g.exceed)
	}
	if g.Disk.Measure() {
		routine.Signal(g.full)
	}
}

// raiseTimeout limits an attempt to raise the alarm. The attempt fails if there is no leader, or if the disk has no room for the log.
const raiseTimeout = 5 * time.Second

// leaderlessTimeout replaces raiseTimeout while there is no leader. It is long enough for a usual election, and short enough for the refusal
// to reach etcdctl, which waits for 5 s.
const leaderlessTimeout = 3 * time.Second

// roomTimeout limits the time for which a request waits until a compaction has made room.
const roomTimeout = 4 * time.Second

// Admit returns an error if a request would exceed the quota. It returns when the alarm has been applied, so the client finds the alarm,
// and cannot disarm it too early. If the alarm cannot be raised, the request is refused anyway, and the next one tries again.
//
// Near the quota, a request first waits for the pages that a running compaction frees. If that takes too long, the
// request is refused without an alarm.
//
// If this member is the only voter, Admit also refuses requests that need space while a disk is nearly full. If there are other voters,
// Run decides whether the cluster can continue without this member.
func (g *Guard) Admit(ctx context.Context, req *pb.InternalRaftRequest) error {
	cost := quota.Cost(req)
	if limit := g.Limit.Bytes(); cost > 0 && limit >= 0 {
		g.Backend.CommitNear(limit)
	}
	if cost > 0 && g.Log.Alarms.Check(req) == nil && !g.Backend.AwaitRoom(ctx, cost, roomTimeout) {
		return cmp.Or(ctx.Err(), raftnode.ErrTooManyRequests)
	}
	if g.Limit.Admit(req) != nil {
		// A defragmentation may make room while the request waits. The request is then admitted.
		fits := false
		g.raiseForQuota(ctx, func() bool { fits = g.Limit.Admit(req) == nil; return !fits })
		if !fits {
			return quota.ErrNoSpace
		}
	}
	if cost > 0 && g.Disk.Full() != nil && g.alone() && g.Disk.Measure() {
		g.raiseForDisk(ctx)
		return quota.ErrNoSpace
	}
	return nil
}

// Raise raises the alarm for the quota, if due still returns true when this member has caught up.
func (g *Guard) Raise(ctx context.Context, due func() bool) { g.raiseForQuota(ctx, due) }

func (g *Guard) raiseForQuota(ctx context.Context, due func() bool) (ok bool) {
	return g.raise(ctx, due, g.outgrown, "message exceeded backend quota; raising alarm",
		zap.Int64("quota-size-bytes", g.Limit.Bytes()), zap.Int64("size-bytes", g.Limit.Size()))
}

func (g *Guard) raiseForDisk(ctx context.Context) {
	if full := g.Disk.Full(); full != nil {
		g.raise(ctx, g.Disk.Measure, g.Disk.Measure, "the disk is nearly full; raising alarm", full.Fields()...)
	}
}

// raise raises the alarm, unless it is raised already or due returns false. It reports whether the attempt has ended without a failure.
//
// An operator may disarm the alarm of another member while the proposal is in flight. Apply cannot refuse the proposal then, because etcd
// and earlier releases would accept it. So raise lowers such an alarm again, unless dueAgain returns true.
func (g *Guard) raise(caller context.Context, due, dueAgain func() bool, reason string, fields ...zap.Field) (ok bool) {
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
	select {
	case g.raising <- struct{}{}:
		defer func() { <-g.raising }()
	case <-ctx.Done():
		return false
	}
	if g.Log.Alarms.Raised(AlarmOf(g.ID)) || !due() || outdated() {
		return true
	}
	g.logger.Warn(reason, fields...)
	err := g.propose(ctx, pb.AlarmRequest_ACTIVATE)
	if err == nil && outdated() && g.Log.Alarms.Raised(AlarmOf(g.ID)) {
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

func (g *Guard) propose(ctx context.Context, action pb.AlarmRequest_AlarmAction) error {
	return g.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, MemberID: g.ID, Alarm: pb.AlarmType_NOSPACE}})
}

// AlarmOf returns the alarm that a member without space raises.
func AlarmOf(member uint64) quota.Alarm {
	return quota.Alarm{Member: member, Type: pb.AlarmType_NOSPACE}
}

// neededFor is the delay before a member raises NOSPACE for a nearly full disk, if the other members cannot continue without this one. They
// may soon be able to, for example after the restart of a member, and the alarm is then unnecessary.
const neededFor = 5 * time.Second

// WatchDisk notices a nearly full disk even if no request arrives at this member.
func (g *Guard) WatchDisk(ctx context.Context) {
	g.Disk.Watch(ctx, func() { routine.Signal(g.full) })
}

// Run raises NOSPACE for this member without a request:
//
//   - when the database has grown beyond the quota, because other members admitted requests;
//   - when a disk is nearly full, unless the other members can continue without this one. In that case, this member may lag, and catches up
//     when there is space again.
//
// spares reports whether the voters that have free space on their disks are a majority without this member. stepDown transfers leadership if
// this member leads.
func (g *Guard) Run(ctx context.Context, spares func(context.Context) bool, stepDown func()) {
	var spared bool      // whether a log line has already said that the other members continue without this one
	var needed time.Time // since when the other members cannot continue without this one; zero if they can
	var last time.Time   // when the last signal about a nearly full disk was processed
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.exceed:
			if !g.raiseForQuota(ctx, g.outgrown) {
				routine.Signal(g.exceed)
				_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
			}
			continue
		case <-g.full:
		}
		if time.Since(last) > neededFor { // the disk had enough free space in the meantime, because WatchDisk sent no signals
			spared, needed = false, time.Time{}
		}
		full := g.Disk.Full()
		switch {
		case full == nil || g.Log.Alarms.Raised(AlarmOf(g.ID)):
			needed = time.Time{}
		case spares(ctx):
			if !spared {
				g.logger.Warn("the disk is nearly full; the other members continue without this one", full.Fields()...)
			}
			spared, needed = true, time.Time{}
			stepDown()
		case needed.IsZero() && !g.alone():
			needed = time.Now()
		case g.alone() || time.Since(needed) >= neededFor:
			// Neither the delay nor a retry needs a timer, because WatchDisk sends a signal regularly while the disk is nearly full.
			spared = false
			g.raiseForDisk(ctx)
		}
		last = time.Now()
	}
}

// outgrown reports whether the database exceeds the quota, and has been written to since the last disarm. The file also grows when earlier
// writes are committed, and when deletions and compactions copy pages. An operator has already answered this growth with the disarm.
func (g *Guard) outgrown() bool {
	return g.Log.Alarms.Written() && g.Limit.Size() >= g.Limit.Bytes()
}
