package nospace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

const (
	// After a defragmentation has failed, the quota is enforced as usual for failureRest.
	failureRest = time.Minute
	// A member is silent if it does not answer within silentAfter.
	silentAfter = 2 * time.Second
)

// defragment defragments this member whenever that is due, until ctx ends.
func (r *RoomMaker) defragment(ctx context.Context) {
	var growth growthRate
	var compaction awaitedCompaction
	var last *schedulepb.Outcome
	maxWait := maintenance.DefaultTiming(r.Self.Config.ElectionTimeout).Lease
	for range r.polls(ctx, r.wakeDefrag) {
		size := r.Self.Backend.QuotaBytes()
		target := r.limits().Target()
		write := r.wanted.Swap(0)
		perSecond := growth.perSecond(size)
		var v room.Verdict
		var own room.Member
		if target > 0 && !room.Idle(size+write, target) && !r.hasAlarm() {
			own = r.Figures(r.Self.Store.Account(ctx))
			own.Write, own.Growth = write, perSecond
			v = r.Decide(own)
		}
		compacted := r.Self.Store.CompactRevision()
		r.failed.Store(compaction.waited(v, compacted) >= maxWait)
		if !v.Due.Defragment || r.uselessAfter(last) {
			continue
		}
		near := "the quota of " + bytesize.Text(own.Quota) + " is near"
		if v.State == room.Ample || own.OnDisk() {
			near = "the disk is filling up"
		}
		reason := fmt.Sprintf("%s; the file has %s, and needs about %s",
			near, bytesize.Text(size), bytesize.Text(own.Packed[room.Defragment]))
		outcome, err := r.takeTurn(ctx, reason, v.State == room.Full)
		switch {
		case err == nil:
			last = outcome
		case errors.Is(err, errOtherTask):
		case errors.As(err, new(copyError)):
			r.failed.Store(true)
			_ = routine.Sleep(ctx, failureRest) // the loop checks ctx
		default:
			_ = routine.Sleep(ctx, lookInterval)
		}
	}
}

func (r *RoomMaker) uselessAfter(last *schedulepb.Outcome) bool {
	a := r.Self.Store.Parts()
	return room.UselessCopy(last, &schedulepb.Figures{
		File: r.Self.Backend.QuotaBytes(), InUse: a.File - a.Free, CompactRevision: r.Self.Store.CompactRevision(),
		Account: &schedulepb.Account{Data: a.Data, History: a.History},
	})
}

// errOtherTask means that a defragmentation has to wait for the open task.
var errOtherTask = errors.New("another task is open")

// copyError is the error of a defragmentation that would probably fail again.
type copyError struct{ error }

func (e copyError) Unwrap() error { return e.error }

// takeTurn defragments this member as a task, unless another task is open. If the file is full, that task must not
// delay it for long: a backup or a comparison is asked to give way, and the task of a silent member is ignored.
func (r *RoomMaker) takeTurn(ctx context.Context, reason string, full bool) (*schedulepb.Outcome, error) {
	s := r.Self.Schedule.Now()
	if s.Open == nil {
		return r.asTask(ctx, reason)
	}
	if !full {
		return nil, errOtherTask
	}
	if request := maintenance.RequestWay(s, r.Self.ID); request != nil {
		if err := r.Self.Log.Note(ctx, r.Self.Clock(), request); err != nil {
			return nil, err
		}
	}
	// A restore may still be applied, and then replaces the database.
	if s.Open.Member == r.Self.ID || s.Open.Kind == schedulepb.Kind_RESTORE {
		return nil, errOtherTask
	}
	silent := r.silentWorker(ctx, s.Open)
	if silent == "" {
		return nil, errOtherTask
	}
	reason = fmt.Sprintf("defragmenting without a task, because task %d is open and %s %s; %s",
		s.Open.Sequence, silent, health.NoAnswer, reason)
	event := &schedulepb.Event{
		Type: schedulepb.Event_NOTE, Kind: schedulepb.Kind_DEFRAG, Member: r.Self.ID, Reason: reason,
	}
	if err := r.Self.Log.Note(ctx, r.Self.Clock(), event); err != nil {
		return nil, err
	}
	r.Self.Logger.Warn("ignored the open task of a silent member to make room", zap.String("reason", reason))
	return r.work(ctx, nil, func(string, int64, int64) {})
}

// asTask opens a task for the defragmentation. It does not wait if another task is opened first.
func (r *RoomMaker) asTask(ctx context.Context, reason string) (*schedulepb.Outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	outcome, err := r.Executor.Call(ctx, maintenance.Asked{
		Kind: schedulepb.Kind_DEFRAG, Reason: reason, Work: maintenance.WorkerFunc(r.work),
		Waiting: func(*schedulepb.Task) { cancel(errOtherTask) },
	})
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return outcome, err
}

// silentWorker returns the name of the member with the open task if it is silent, and no other member is busy.
// Otherwise it returns "".
func (r *RoomMaker) silentWorker(ctx context.Context, open *schedulepb.Task) string {
	ctx, cancel := context.WithTimeout(ctx, silentAfter)
	defer cancel()
	if r.Self.Transport.Answers(ctx, open.Member) {
		return ""
	}
	// The short timeout is for the silent member. The others answer at once.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), silentAfter/4)
	defer cancel()
	members := r.Executor.Figures(ctx)
	at := slices.IndexFunc(members, func(f *schedulepb.Figures) bool { return f.Member == open.Member })
	busy := slices.ContainsFunc(members, func(f *schedulepb.Figures) bool { return f.Busy != "" })
	if at < 0 || busy || r.Self.Schedule.Now().Open.GetSequence() != open.Sequence {
		return ""
	}
	return maintenance.NameOf(members[at])
}

func (r *RoomMaker) work(
	ctx context.Context, _ *schedulepb.Task, report pace.ProgressFunc,
) (*schedulepb.Outcome, error) {
	if r.Self.Schedule.Now().Paused != nil { // the pause has begun while the call waited for its turn
		return nil, maintenance.ErrPaused
	}
	if r.Self.Store.Compacting() {
		report("waiting for the compaction", 0, 0)
		if err := r.Executor.AwaitCompaction(ctx); err != nil {
			return nil, err
		}
	}
	outcome, err := r.Executor.Defragment(ctx, report)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, backend.ErrReplaced) && !errors.Is(err, backend.ErrBusy) {
			err = copyError{err}
		}
		return nil, err
	}
	outcome.Details = append(outcome.Details, &schedulepb.Parameter{Name: maintenance.DetailForRoom, Value: "true"})
	return outcome, nil
}

// growthRate measures how fast the file grows, over at least one lookInterval.
type growthRate struct {
	at   time.Time
	size int64
	last float64
}

func (g *growthRate) perSecond(size int64) float64 {
	if since := time.Since(g.at); since >= lookInterval {
		g.last = float64(max(0, size-g.size)) / since.Seconds()
		g.at = time.Now()
		g.size = size
	}
	return g.last
}

// awaitedCompaction measures how long a full member has waited for the leader to compact. The leader may never do so,
// if it has other flags or an earlier release.
type awaitedCompaction struct {
	since     time.Time // zero if the member does not wait
	compacted int64
}

func (a *awaitedCompaction) waited(v room.Verdict, compacted int64) time.Duration {
	if v.State != room.Full || !v.Fits || v.Step == room.Defragment {
		*a = awaitedCompaction{}
		return 0
	}
	if a.since.IsZero() || compacted != a.compacted {
		*a = awaitedCompaction{since: time.Now(), compacted: compacted}
	}
	return time.Since(a.since)
}
