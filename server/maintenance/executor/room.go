package executor

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/advice"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

// roomPollInterval is the interval at which a member compares its file with the quota.
const roomPollInterval = time.Second

// roomMaker takes the steps that package room finds due, so that the file of this member stays below its quota. It acts
// only with automatic recovery. Unlike the planners, it runs on each member: it knows of waiting writes at once, and
// needs only a majority. room_defrag.go has the steps of each member, and room_history.go those of the leader.
type roomMaker struct {
	id     uint64
	cfg    *config.Config
	flags  *schedulepb.Policy
	logger *zap.Logger

	// The figures come from these parts.
	state    *replica.State
	view     *clusterView
	limit    quota.Limit
	settings *room.Settings
	disk     dataDisk
	space    *quota.DiskSpace
	pace     *pace.Governor

	// These parts take the steps.
	schedule    replicatedSchedule
	compactions compactions
	agent       *maintenance.Agent
	workers     *workers

	// wanted is the cost of the largest write that has waited since the last poll.
	wanted atomic.Int64
	// These channels wake defragment and trim. Both have capacity 1.
	wakeDefrag, wakeTrim chan struct{}
	// failed is set while this member cannot keep its promise: a defragmentation has failed a moment ago, or the leader
	// does not compact. The quota is then enforced as usual.
	failed atomic.Bool
	recent atomic.Pointer[recentFigures]
}

// recentFigures lets hundreds of waiting writes share one result of roomMaker.figures.
type recentFigures struct {
	room.Member
	revision, compacted int64
	expires             time.Time
}

// MakesRoom reports whether this member will make room for a write of the given cost, and makes it start. If so, a file
// at its quota is no reason for an alarm. While an alarm is raised, making room is the job of the recovery.
func (m *Executor) MakesRoom(ctx context.Context, cost int64) bool {
	r := m.room
	if !r.enabled() || r.failed.Load() || len(r.view.Alarms()) > 0 {
		return false
	}
	own := r.recentFigures(ctx)
	own.Write = cost
	if nameless := r.state.Backend.NamelessBytes(); r.workers.defragmenter.isRunning() {
		own.DiskFree = -1 // the copy already has its space
	} else if own.DiskFree >= 0 {
		own.DiskFree += nameless // an old file is being deleted
	}
	if freesPages := own.DiskFull && r.state.Store.Compacting(); !freesPages && !r.decide(own).Fits {
		return false
	}
	if cost > r.wanted.Load() { // a write that loses this race asks again in a moment
		r.wanted.Store(cost)
	}
	routine.Signal(r.wakeDefrag)
	routine.Signal(r.wakeTrim)
	return true
}

// WritesWaitFor describes what must happen before this member has room for a write that waits.
func (m *Executor) WritesWaitFor() string {
	r := m.room
	open := r.schedule.Now().Open
	switch {
	case r.workers.defragmenter.isRunning():
		return "its defragmentation is running"
	case r.state.Store.Compacting():
		return "a compaction is still deleting old revisions"
	case open != nil:
		worker, _ := r.state.Cluster.Member(open.Member)
		return fmt.Sprintf("its defragmentation waits for task %d, the %s of %s",
			open.Sequence, maintenance.KindName(open.Kind), worker.Name)
	case !r.view.hasLeader():
		return "its defragmentation waits for a leader"
	}
	return "its defragmentation, or the compaction before it, is about to start"
}

func (r *roomMaker) configured() bool {
	s := r.schedule.Now()
	return maintenance.InForce(s, r.flags).GetRecover().GetAutoRecoverNospace() && s.Paused == nil &&
		r.cfg.Like != config.LikeEtcd
}

// enabled is false while members may run etcd. They would raise the alarm anyway, and the log cannot contain tasks.
func (r *roomMaker) enabled() bool { return r.configured() && !r.view.PlainLog() }

// figures returns this member's input for room.Decide.
func (r *roomMaker) figures(a mvcc.Account) room.Member {
	store, window := r.state.Store, r.settings.Retention().Period
	m := r.limits()
	m.Packed[room.Defragment] = a.Packed(store.CompactRevision()) // a defragmentation for room waits for the deletion
	m.Packed[room.Compact] = a.Packed(r.soonCompactable(window))
	m.Packed[room.Shorten] = a.Packed(r.soonCompactable(cmp.Or(r.settings.MinRetention(), window)))
	m.Packed[room.DropHistory] = a.Packed(store.Revision())
	m.Packed[room.DeleteKeys] = a.Packed(math.MaxInt64)
	return m
}

// limits returns those figures that need no account.
func (r *roomMaker) limits() room.Member {
	m := room.Member{Quota: r.limit.Bytes(), File: r.limit.Size()}
	free, _ := r.disk.freeBytes() // it is negative after an error
	m.SetDisk(free, r.fullDataDisk())
	return m
}

// fullDataDisk returns the disk of the database if it is full, and nil otherwise. A full disk of the WAL does not
// count: the other members may continue to write, and this one must then still stay below its quota.
func (r *roomMaker) fullDataDisk() *schedulepb.FullDisk {
	if full := fullDisk(r.space); full.GetPath() == r.disk.dir {
		return full
	}
	return nil
}

// recentFigures is like figures, but reuses a result for a moment if the database has not changed.
func (r *roomMaker) recentFigures(ctx context.Context) room.Member {
	revision, compacted := r.state.Store.Revision(), r.state.Store.CompactRevision()
	f := r.recent.Load()
	if f == nil || f.revision != revision || f.compacted != compacted || f.File != r.limit.Size() ||
		f.Quota != r.limit.Bytes() || f.DiskFull != (r.fullDataDisk() != nil) || time.Now().After(f.expires) {
		figures := r.figures(r.state.Store.Account(ctx))
		f = &recentFigures{figures, revision, compacted, time.Now().Add(roomPollInterval / 10)}
		r.recent.Store(f)
	}
	return f.Member
}

func (r *roomMaker) decide(m room.Member) room.Verdict {
	return room.Decide(room.Cluster{Members: []room.Member{m}, Size: len(r.state.Cluster.Members())})[0]
}

// polls yields once per roomPollInterval, for each signal, and for each change of the schedule, while r is enabled.
func (r *roomMaker) polls(ctx context.Context, wake <-chan struct{}) func(yield func() bool) {
	return func(yield func() bool) {
		for ctx.Err() == nil {
			changed := r.schedule.Changed()
			if !r.configured() {
				_ = routine.Await(ctx, changed) // the loop checks ctx
				continue
			}
			if r.enabled() && !yield() {
				return
			}
			select {
			case <-ctx.Done():
			case <-wake:
			case <-changed:
			case <-time.After(roomPollInterval):
			}
		}
	}
}

// admitRestore returns an error if a member would refuse writes after an online restore. The restore drops the history,
// so automatic recovery can take the file down to its data.
func (r *roomMaker) admitRestore(ctx context.Context, fileBytes, dataBytes int64) error {
	members := r.view.Figures(ctx)
	for _, f := range members {
		m := room.Member{Quota: f.Quota, File: fileBytes, DiskFree: -1}
		for step := range m.Packed {
			m.Packed[step] = dataBytes
		}
		v := r.decide(m)
		if v.State != room.Full || v.Fits && r.enabled() {
			continue
		}
		remedy := "first " + advice.LimitsOf(r.view.PlainLog(), members...).RaiseQuota(fileBytes)
		if v.Fits {
			remedy += ", or let the cluster defragment it with " +
				cmdline.Ctl("maintenance policy set --auto-recover-nospace")
		}
		return fmt.Errorf("the snapshot has %s, of which %s are current data, but the quota of %s is %s; %s",
			bytesize.Text(fileBytes), bytesize.Text(dataBytes), maintenance.NameOf(f),
			bytesize.Text(f.Quota), remedy)
	}
	return nil
}
