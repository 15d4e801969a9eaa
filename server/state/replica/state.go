// Package replica contains the replicated state as one member has applied it: the database, and the data structures in memory that mirror
// it.
//
// For example, a client puts k=v. On the apply goroutine, [apply.Machine] writes the pair to Backend and Store. Hub sends the event to the
// watchers of k, and the observer counts the put in the metrics. If a command raises an alarm, Alarms contains the alarm, and a signal in
// Changed wakes the maintenance that can lower it.
//
// When a state transfer replaces the database, the data structures are loaded again in place. So pointers to them stay valid as long as the
// member runs.
package replica

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/digest"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/requestlog"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// State is the replicated state. Only Machine changes it, on the apply goroutine. All other goroutines may only read it, and change it
// through commands in the log.
type State struct {
	Backend  *backend.Backend
	Store    *mvcc.Store
	Hub      *watch.Hub
	Lessor   *lease.Lessor
	Alarms   *quota.Alarms
	Auth     *auth.Store
	Cluster  *membership.Cluster
	Timeline *apply.Timeline
	Schedule *schedule.State
	Limits   *limits.Limits // the limits in Schedule, with their current usage
	Machine  *apply.Machine
	Digests  *digest.Recorder

	Learner   atomic.Bool  // whether this member is a learner
	LoadNanos atomic.Int64 // time for which the last replacement of the state blocked apply
	Changed   Changes
}

// Changes signals changes of the state. Each channel has capacity 1 and one receiver. Sending never blocks: a pending signal also covers
// later changes. A plain log contains only entries that etcd understands; see package proposal.
type Changes struct {
	Alarms   chan struct{} // an alarm was raised or lowered
	Day      chan struct{} // the same, for the record of the last day
	Corrupt  chan struct{} // the same, for a member that may be outvoted
	Plain    chan struct{} // an alarm was raised or lowered, or the log became plain or stopped being plain
	Version  chan struct{} // the cluster version was set, or a downgrade was enabled or cancelled
	State    chan struct{} // a state transfer replaced the state
	Programs chan struct{} // the result of Cluster.Programs changed
	OwnLog   chan struct{} // the log is no longer plain, so it may contain commands that only Upkeep understands
}

// NewChanges returns a Changes in which no signal is pending.
func NewChanges() Changes {
	return Changes{
		Alarms: make(chan struct{}, 1), Plain: make(chan struct{}, 1), Version: make(chan struct{}, 1), State: make(chan struct{}, 1),
		Programs: make(chan struct{}, 1), OwnLog: make(chan struct{}, 1), Day: make(chan struct{}, 1),
		Corrupt: make(chan struct{}, 1),
	}
}

// Config contains the settings for the parts of a State.
type Config struct {
	MemberID, ClusterID uint64
	MaxLearners         int
	Store               mvcc.Config
	Leases              lease.Config
	Watches             watch.Config
	Auth                auth.Config
	// Apply contains the settings of the Machine. Load adds the parts of the state and the Observer.
	Apply apply.Config

	Metrics Metrics
	Logger  *zap.Logger
	// WarnApply is the duration above which the application of a command is logged as slow. 0 or less disables this.
	WarnApply time.Duration
}

// Load creates the data structures in memory from Backend. An error means that the database is damaged.
func (r *State) Load(c Config) (err error) {
	if r.Store, err = mvcc.Open(r.Backend, c.Store); err != nil {
		return err
	}
	if r.Lessor, err = lease.Open(r.Backend, c.Leases); err != nil {
		return err
	}
	r.Store.AttachedLeases(r.Lessor.Attach)
	r.Hub = watch.NewHub(r.Store, c.Watches)

	view := r.Backend.View()
	defer view.Close()
	if r.Alarms, err = quota.Load(view); err != nil {
		return err
	}
	if r.Auth, err = auth.Open(r.Backend, c.Auth); err != nil {
		return err
	}
	r.Timeline = &apply.Timeline{}
	if err := r.Timeline.Load(view); err != nil {
		return err
	}
	r.Schedule = schedule.New()
	if err := r.Schedule.Load(view); err != nil {
		return err
	}
	r.Cluster = membership.New(c.ClusterID, c.MaxLearners)
	if err := r.Cluster.Load(view.ScanBucket); err != nil {
		return err
	}
	r.Learner.Store(r.Cluster.IsLearner(c.MemberID))
	r.Limits = limits.New(r.Cluster.PlainLog)
	r.Limits.Set(r.Schedule.Now().Limits)
	a := c.Apply
	a.Backend, a.Store, a.Hub, a.Lessor = r.Backend, r.Store, r.Hub, r.Lessor
	a.Alarms, a.Auth, a.Members, a.Timeline, a.Schedule, a.Limits = r.Alarms, r.Auth, r.Cluster, r.Timeline, r.Schedule, r.Limits
	o := &observer{state: r, metrics: c.Metrics, pace: c.Store.Pace, logger: c.Logger}
	o.slow = requestlog.Slow{Logger: c.Logger, Limit: c.WarnApply, Count: c.Metrics.SlowApply}
	a.Observer = o
	a.Worked = o.worked
	r.Digests = &digest.Recorder{}
	a.TaskBegun = func(task *schedulepb.Task) { r.Digests.Record(task, r.Backend, r.Store) }
	a.TaskEnded = func(end *schedulepb.Finish) { r.Digests.Confirm(end, r.Backend) }
	a.KeysRevoked = func(n int) { o.worked(apply.Work{Deletes: n}) }
	a.MembershipChanged = func() {
		c.Apply.MembershipChanged()
		o.published()
		o.showMembers()
	}
	r.Machine = apply.New(a)
	if err := r.Machine.Times.Load(view.ScanBucket, r.Store.Revision()); err != nil {
		return err
	}
	showAlarms(c.Metrics, r.Alarms)
	o.showVersion()
	o.showMembers()
	return nil
}

// Close closes the parts that Load has reached, once nothing applies entries or reads the state. It leaves Backend
// open, and also Hub and Lessor, which the caller closes earlier.
func (r *State) Close() {
	if r.Digests != nil {
		r.Digests.Close()
	}
	if r.Auth != nil {
		r.Auth.Close()
	}
	if r.Store != nil {
		r.Store.Close()
	}
}

// DiskNeeds returns the needs for disk space that follow from the state, and that the database does not know.
func (r *State) DiskNeeds() reserve.Needs {
	return reserve.Needs{Others: int64(max(0, len(r.Cluster.Members())-1)), Tombstones: r.Store.TombstoneBytes()}
}

// Applied returns the log index up to which the database file is complete.
func (r *State) Applied() uint64 {
	applied, _ := r.Backend.Durable()
	return applied
}
