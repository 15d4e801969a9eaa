package server

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/proposal"
	"github.com/upkeep-kv/upkeep/server/replica"
)

// admission has the quota and the free disk space of this member.
type admission struct {
	limit quota.Limit
	disk  *quota.DiskSpace
	alone func() bool // reports whether this member is the only voter
	// These channels wake quotaAlarm: exceed if the file has grown beyond the quota, and full if a disk is nearly full. Both have capacity 1.
	exceed, full chan struct{}
	// raising has capacity 1. It holds a value while the alarm is proposed, so that concurrent requests propose it only once.
	raising chan struct{}
}

// grown is called after the database file has grown. It signals quotaAlarm if the file exceeds the quota, or if a disk is nearly full.
func (a admission) grown(fileBytes int64) {
	if limit := a.limit.Bytes(); limit >= 0 && fileBytes >= limit {
		replica.Signal(a.exceed)
	}
	if a.disk.Measure() {
		replica.Signal(a.full)
	}
}

// noSpace raises the NOSPACE alarm of this member. It implements rpc.Admission.
type noSpace struct {
	admission
	id     uint64
	log    proposal.Log
	logger *zap.Logger
}

// raiseTimeout limits an attempt to raise the alarm. The attempt fails if there is no leader, or if the disk has no room for the log.
const raiseTimeout = 5 * time.Second

// leaderlessTimeout replaces raiseTimeout while there is no leader. It is long enough for a usual election, and short enough for the refusal
// to reach etcdctl, which waits for 5 s.
const leaderlessTimeout = 3 * time.Second

// Admit returns an error if a request would exceed the quota. It returns when the alarm has been applied, so the client finds the alarm,
// and cannot disarm it too early. If the alarm cannot be raised, the request is refused anyway, and the next one tries again.
//
// If this member is the only voter, Admit also refuses requests that need space while a disk is nearly full. If there are other voters,
// quotaAlarm decides whether the cluster can continue without this member.
func (n noSpace) Admit(ctx context.Context, req *pb.InternalRaftRequest) error {
	if n.limit.Admit(req) != nil {
		// A defragmentation may make room while the request waits. The request is then admitted.
		fits := false
		n.raiseForQuota(ctx, func() bool { fits = n.limit.Admit(req) == nil; return !fits })
		if !fits {
			return quota.ErrNoSpace
		}
	}
	if quota.Cost(req) > 0 && n.disk.Full() != nil && n.alone() && n.disk.Measure() {
		n.raiseForDisk(ctx)
		return quota.ErrNoSpace
	}
	return nil
}

func (n noSpace) raiseForQuota(ctx context.Context, due func() bool) (ok bool) {
	return n.raise(ctx, due, n.outgrown, "message exceeded backend quota; raising alarm",
		zap.Int64("quota-size-bytes", n.limit.Bytes()), zap.Int64("size-bytes", n.limit.Size()))
}

func (n noSpace) raiseForDisk(ctx context.Context) {
	if full := n.disk.Full(); full != nil {
		n.raise(ctx, n.disk.Measure, n.disk.Measure, "the disk is nearly full; raising alarm", full.Fields()...)
	}
}

// raise raises the alarm, unless it is raised already or due returns false. It reports whether the attempt has ended without a failure.
//
// An operator may disarm the alarm of another member while the proposal is in flight. Apply cannot refuse the proposal then, because etcd
// and earlier releases would accept it. So raise lowers such an alarm again, unless dueAgain returns true.
func (n noSpace) raise(caller context.Context, due, dueAgain func() bool, reason string, fields ...zap.Field) (ok bool) {
	ctx, cancel := context.WithTimeout(caller, raiseTimeout)
	defer cancel()
	defer time.AfterFunc(leaderlessTimeout, func() {
		for n.log.Node.Lead() != 0 && ctx.Err() == nil {
			_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
		}
		cancel()
	}).Stop()
	// The alarm may have been disarmed a moment ago through another member.
	if n.log.Node.LinearizableRead(ctx) != nil {
		return false
	}
	disarms := n.log.Alarms.Disarms()
	outdated := func() bool { return n.log.Alarms.Disarms() != disarms && !dueAgain() }
	select {
	case n.raising <- struct{}{}:
		defer func() { <-n.raising }()
	case <-ctx.Done():
		return false
	}
	if n.log.Alarms.Raised(noSpaceOf(n.id)) || !due() || outdated() {
		return true
	}
	n.logger.Warn(reason, fields...)
	err := n.propose(ctx, pb.AlarmRequest_ACTIVATE)
	if err == nil && outdated() && n.log.Alarms.Raised(noSpaceOf(n.id)) {
		n.logger.Info("a disarm overtook the NOSPACE alarm of this member; lowering it")
		if err := n.propose(ctx, pb.AlarmRequest_DEACTIVATE); err != nil {
			n.logger.Warn("failed to lower the NOSPACE alarm; disarm it again", zap.Error(err))
		}
	}
	if err != nil && caller.Err() == nil {
		n.logger.Warn("failed to raise the NOSPACE alarm", zap.Error(err))
	}
	return err == nil
}

func (n noSpace) propose(ctx context.Context, action pb.AlarmRequest_AlarmAction) error {
	return n.log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, MemberID: n.id, Alarm: pb.AlarmType_NOSPACE}})
}

// quotaAlarm raises NOSPACE for this member without a request:
//
//   - when the database has grown beyond the quota, because other members admitted requests;
//   - when a disk is nearly full, unless the other members can continue without this one. In that case, this member may lag, and catches up
//     when there is space again.
type quotaAlarm struct {
	noSpace
	leadership interface {
		IsLeader() bool
		HandOver()
	}
	// spares reports whether the voters that have free space on their disks are a majority without this member.
	spares func(ctx context.Context) bool
}

// watchDisk notices a nearly full disk even if no request arrives at this member.
func (q quotaAlarm) watchDisk(ctx context.Context) {
	q.disk.Watch(ctx, func() { replica.Signal(q.full) })
}

// noSpaceOf returns the alarm that a member without space raises.
func noSpaceOf(member uint64) quota.Alarm {
	return quota.Alarm{Member: member, Type: pb.AlarmType_NOSPACE}
}

// neededFor is the delay before a member raises NOSPACE for a nearly full disk, if the other members cannot continue without this one. They
// may soon be able to, for example after the restart of a member, and the alarm is then unnecessary.
const neededFor = 5 * time.Second

func (q quotaAlarm) run(ctx context.Context) {
	var spared bool      // whether a log line has already said that the other members continue without this one
	var needed time.Time // since when the other members cannot continue without this one; zero if they can
	var last time.Time   // when the last signal about a nearly full disk was processed
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.exceed:
			if !q.raiseForQuota(ctx, q.outgrown) {
				replica.Signal(q.exceed)
				_ = routine.Sleep(ctx, proposal.RetryInterval) // the loop checks ctx
			}
			continue
		case <-q.full:
		}
		if time.Since(last) > neededFor { // the disk had enough free space in the meantime, because watchDisk sent no signals
			spared, needed = false, time.Time{}
		}
		full := q.disk.Full()
		switch {
		case full == nil || q.log.Alarms.Raised(noSpaceOf(q.id)):
			needed = time.Time{}
		case q.spares(ctx):
			if !spared {
				q.logger.Warn("the disk is nearly full; the other members continue without this one", full.Fields()...)
			}
			spared, needed = true, time.Time{}
			if q.leadership.IsLeader() {
				q.leadership.HandOver()
			}
		case needed.IsZero() && !q.alone():
			needed = time.Now()
		case q.alone() || time.Since(needed) >= neededFor:
			// Neither the delay nor a retry needs a timer, because watchDisk sends a signal regularly while the disk is nearly full.
			spared = false
			q.raiseForDisk(ctx)
		}
		last = time.Now()
	}
}

// outgrown reports whether the database exceeds the quota, and has been written to since the last disarm. The file also grows when earlier
// writes are committed, and when deletions and compactions copy pages. An operator has already answered this growth with the disarm.
func (n noSpace) outgrown() bool {
	return n.log.Alarms.Written() && n.limit.Size() >= n.limit.Bytes()
}
