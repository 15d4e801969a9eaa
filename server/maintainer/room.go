package maintainer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

const (
	// roomLook is the interval at which a member compares its file with the quota.
	roomLook = time.Second
	// The content of a database fits if it leaves a tenth of the quota, and at least leastMargin. With less, the file
	// would have to be copied all the time.
	marginPart, leastMargin = 10, 256 << 10
	// copyPerSecond is the speed that is assumed for a defragmentation, in bytes.
	copyPerSecond = 10 << 20
	// copyReserve is the disk space that a defragmentation needs beside its copy.
	copyReserve = 16 << 20
	// After a defragmentation has failed, the quota is enforced as usual for failureRest.
	failureRest = time.Minute
)

// roomMaker keeps the file of this member below its quota, as long as the content fits. It acts only with automatic
// recovery. Unlike the planners, it runs on each member: it knows of waiting writes at once, and needs only a majority.
// Its defragmentations are ordinary tasks, so they take turns with all others.
type roomMaker struct {
	*host
	workers workers
	agent   *maintenance.Agent
	flags   *schedulepb.Policy

	// wanted is the cost of the largest write that has waited since the last look.
	wanted atomic.Int64
	// These channels wake defragment and trim. Both have capacity 1.
	wakeDefrag, wakeTrim chan struct{}
	failed               atomic.Bool
}

// MakesRoom reports whether this member will make room for a write of the given cost, and makes it start. If so, a file
// at its quota is no reason for an alarm.
func (m *Maintainer) MakesRoom(ctx context.Context, cost int64) bool {
	r := m.room
	if !r.enabled() || !r.fits(r.State.Store.Account(ctx), cost) {
		return false
	}
	if cost > r.wanted.Load() { // a write that loses this race asks again in a moment
		r.wanted.Store(cost)
	}
	routine.Signal(r.wakeDefrag)
	routine.Signal(r.wakeTrim)
	return true
}

func (r *roomMaker) configured() bool {
	s := r.State.Schedule.Now()
	return maintenance.InForce(s, r.flags).GetRecover().GetAutoRecoverNospace() && s.Paused == nil &&
		r.Limit.Bytes() > 0 && r.Config.Like != config.LikeEtcd
}

// enabled is false while members may run etcd. They would raise the alarm anyway, and the log cannot contain tasks.
func (r *roomMaker) enabled() bool { return r.configured() && !r.PlainLog() }

func (r *roomMaker) margin() int64 { return max(r.Limit.Bytes()/marginPart, leastMargin) }

// fits reports whether the allowed compactions and a defragmentation can make room for a write. While an alarm is
// raised, that is the job of the recovery.
func (r *roomMaker) fits(a mvcc.Account, cost int64) bool {
	rev := r.soonCompactable(cmp.Or(r.Config.Upkeep.MinRetention, r.Config.AutoCompaction.Period))
	size := a.Packed(rev) + r.State.Backend.Sizes().Pending
	if size+cost >= r.Limit.Bytes()-r.margin() || r.failed.Load() || len(r.Alarms()) > 0 {
		return false
	}
	return r.workers.defragmenter.isRunning() || r.diskHolds(size-r.State.Backend.NamelessBytes())
}

func (r *roomMaker) diskHolds(copyBytes int64) bool {
	free, err := r.Disk.Free(r.Dir.Snap)
	return err == nil && free >= copyBytes+copyReserve
}

// looks yields once per roomLook and for each signal, while r is enabled.
func (r *roomMaker) looks(ctx context.Context, wake <-chan struct{}) func(yield func() bool) {
	return func(yield func() bool) {
		for ctx.Err() == nil {
			if changed := r.State.Schedule.Changed(); !r.configured() {
				_ = routine.Await(ctx, changed) // the loop checks ctx
				continue
			}
			if r.enabled() && !yield() {
				return
			}
			select {
			case <-ctx.Done():
			case <-wake:
			case <-time.After(roomLook):
			}
		}
	}
}

// defragment defragments this member whenever its quota comes near, until ctx ends.
func (r *roomMaker) defragment(ctx context.Context) {
	var growth growthRate
	var copied struct{ revision, compacted, size int64 } // by the last defragmentation
	for range r.looks(ctx, r.wakeDefrag) {
		size, rev, compacted := r.Limit.Size(), r.State.Store.Revision(), r.State.Store.CompactRevision()
		reason := r.due(ctx, growth.perSecond(size))
		if reason == "" || rev == copied.revision && compacted == copied.compacted && size < copied.size+r.margin() {
			continue
		}
		outcome, err := r.agent.Call(ctx, maintenance.Asked{
			Kind: schedulepb.Kind_DEFRAG, Reason: reason, Work: maintenance.WorkerFunc(r.work),
			HasLeader: func() bool { return r.Node.Lead() != 0 }, PlainLog: r.PlainLog, Busy: r.workers.view.busy,
		})
		switch {
		case err == nil:
			copied.revision, copied.compacted, copied.size = rev, compacted, outcome.SizeAfter
		case r.failed.Load():
			_ = routine.Sleep(ctx, failureRest) // the loop checks ctx
			r.failed.Store(false)
		default:
			_ = routine.Sleep(ctx, roomLook)
		}
	}
}

// due returns the reason for a defragmentation, or "" if none is due. The room must last until all members have had
// their turn. But a defragmentation has to double the room at least, so that a full database is not copied again.
func (r *roomMaker) due(ctx context.Context, growthPerSecond float64) string {
	room := r.Limit.Bytes() - r.Limit.Size() - r.wanted.Swap(0)
	seconds := float64(len(r.State.Cluster.Members())) * (1 + float64(r.State.Backend.Sizes().Live())/copyPerSecond)
	if room > r.Limit.Size() || room > r.margin()+int64(growthPerSecond*seconds) {
		return ""
	}
	a := r.State.Store.Account(ctx)
	size := a.Packed(r.State.Store.CompactRevision())
	if a.File-size < max(room, r.margin()/2) || !r.fits(a, 0) || !r.diskHolds(size) {
		return ""
	}
	return fmt.Sprintf("the quota of %s is near; the file has %s, and needs about %s",
		maintenance.SizeText(r.Limit.Bytes()), maintenance.SizeText(a.File), maintenance.SizeText(size))
}

func (r *roomMaker) work(
	ctx context.Context, _ *schedulepb.Task, report pace.ProgressFunc,
) (*schedulepb.Outcome, error) {
	if r.State.Schedule.Now().Paused != nil { // the pause has begun while the call waited for its turn
		return nil, maintenance.ErrPaused
	}
	if r.State.Store.Compacting() {
		report("waiting for the compaction", 0, 0)
		if err := r.workers.compactAndWait(ctx, r.State.Store.CompactRevision()); err != nil {
			return nil, err
		}
	}
	outcome, err := r.workers.defragmenter.run(ctx, report)
	if err != nil {
		r.failed.Store(ctx.Err() == nil && !errors.Is(err, backend.ErrReplaced) && !errors.Is(err, backend.ErrBusy))
		return nil, err
	}
	outcome.Details = append(outcome.Details, &schedulepb.Parameter{Name: maintenance.DetailForRoom, Value: "true"})
	return outcome, nil
}

// growthRate measures how fast the file grows, over at least one roomLook.
type growthRate struct {
	at   time.Time
	size int64
	last float64
}

func (g *growthRate) perSecond(size int64) float64 {
	if since := time.Since(g.at); since >= roomLook {
		g.at, g.size, g.last = time.Now(), size, float64(max(0, size-g.size))/since.Seconds()
	}
	return g.last
}
