package executor

import (
	"context"
	"net"
	"net/url"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/quota/writers"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/integrity"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/backups"
	"github.com/upkeep-kv/upkeep/server/maintenance/nospace"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/snapshot/safety"
)

// Member contains the parts of a member that its maintenance uses. All fields are required, except OpenBackups,
// WantedVoters, Rival, LogStall, LogSync, WritesWait, WriteRate, Settings and Compactor.
type Member struct {
	ID, ClusterID uint64
	Config        *config.Config
	Dir           boot.Dir
	Safety        *safety.Folder
	Disk          boot.Disk
	Clock         func() time.Time

	State     *replica.State
	Node      *raftnode.Node
	Transport *transport.Transport
	Images    *peers.Images // receives database images from other members

	Healer      *repair.Healer // nil with --like=etcd
	Log         proposal.Log
	Leadership  *reconfig.Leadership
	Members     reconfig.Changer
	Votes       *reconfig.Votes
	Publication reconfig.Publication
	Limit       quota.Limit
	Settings    *room.Settings // if nil, only the flags apply
	Space       *quota.DiskSpace
	Writers     *writers.Table // counts the writes that this member received

	// UntilStopping returns a context with the values of ctx. It is canceled when this member stops, and not when ctx ends.
	UntilStopping func(ctx context.Context) (context.Context, context.CancelFunc)
	// GiveUp makes the member start again without its database. A quorum of the others has applied the log up to held.
	GiveUp func(held uint64)
	// Stopping is closed when this member starts to stop.
	Stopping <-chan struct{}
	// SecureClient performs the TLS handshake with the client port of a member that runs etcd.
	SecureClient func(ctx context.Context, conn net.Conn, server *url.URL) (net.Conn, error)
	// OpenBackups opens the backup store at a location. If nil, only directories are supported.
	OpenBackups func(location string) (backup.Store, error)
	// WantedVoters returns the wanted number of voters, if the platform determines it instead of the policy.
	WantedVoters func() int
	// Lineage returns the lineage of the cluster, or 0 while it is unknown. It may be nil.
	Lineage func() uint64
	// Forced means that this cluster was forced out of another one, with this member as the survivor.
	Forced bool
	// Rival returns an error while there is another cluster beside this one.
	Rival func() error
	// Outdated describes the peers whose release is too old, or returns "". It may be nil.
	Outdated func() string
	// LogStall returns an error while the log has been waiting for its disk for longer than a request may take.
	LogStall func() error
	// LogStalledFor, if not nil, returns the length of such a stall.
	LogStalledFor func() time.Duration
	// Expiring returns the warnings about certificates that expire. It may be nil.
	Expiring func() []string
	// Files knows which files are invalid. It may be nil.
	Files *lifetime.Files
	// Guard knows which clients and peers are refused. It may be nil.
	Guard *perimeter.Guard
	// LogSync returns how long the recent syncs of the log have taken.
	LogSync func() time.Duration
	// WritesWait reports whether a write to this member is waiting for room.
	WritesWait func() bool
	// WriteRate returns the recent rate of writes in bytes per second, or 0 if it is unknown.
	WriteRate func() float64
	// LeaderlessAdvice is added to the status while there is no leader. It may be empty.
	LeaderlessAdvice string
	// Compactor replaces the automatic compaction. It runs until ctx ends.
	Compactor func(ctx context.Context, cluster autocompact.Cluster)

	Observer Observer
	Jobs     *Jobs
	Pace     *pace.Governor
	Metrics  *metrics.Metrics
	Logger   *zap.Logger
}

// Observer contains the callbacks for tasks and backups.
type Observer struct {
	Tasks maintenance.Observer
	// Copied receives the progress of a defragmentation after each chunk of the copy. It may be nil.
	Copied func(done, total int64)
	// TasksOfOthers observes the tasks that this member, as leader, executes by calling other members. There are such tasks only while the
	// log must be plain; see plainSchedule.
	TasksOfOthers maintenance.Observer
	Backups       backups.Observer
}

// Executor maintains one member and, while that member leads, plans the maintenance of the cluster.
type Executor struct {
	member *Member // only the Executor has all parts; it gives each of its own parts those that it uses

	schedule    replicatedSchedule
	alarms      alarms
	histories   histories
	compactions compactions
	figures     *memberFigures // of this member
	view        *clusterView   // the figures of all members
	limiter     limiter

	defrag    *defragmenter
	rebuilder *repair.Rebuilder
	backups   *backups.Worker
	restorer  *restore.Restorer
	workers   *workers
	agent     *maintenance.Agent
	plainLog  plainLogSwitch
	plain     *plainSchedule
	room      *nospace.RoomMaker
	wayBack   *wayBack

	// Plan starts these parts.
	compactor   routine.Loop
	checker     *integrity.Checker
	coordinator *maintenance.Coordinator
}

// Plan starts the coordinator, the compactor and the integrity checker. They act whenever this member leads.
func (m *Executor) Plan() {
	of := m.member
	if of.Compactor == nil {
		m.compactor.Start(m.compactions.compactAutomatically)
	}
	checks := integrity.Config{Interval: of.Config.CorruptCheckTime, Logger: of.Logger}
	if of.Config.Gates.CompactHashCheck {
		checks.CompactionInterval = of.Config.CompactHashCheckTime
	}
	m.checker = integrity.StartChecker(m.histories, checks)
	m.coordinator = maintenance.StartCoordinator(maintenance.CoordinatorConfig{
		ClusterView: coordinated{m.view}, Schedule: m.schedule, Planners: m.workers.planners(false), Poked: of.State.Changed.Alarms,
		Timing: maintenance.DefaultTiming(of.Config.ElectionTimeout), Logger: of.Logger,
		HasStopped: of.Transport.HasStopped, Abandoned: of.Metrics.TaskAbandoned,
	})
	m.plain.loop.Start(m.plain.run)
}

// Loops returns functions that the caller must run in the background. They return when their context ends.
func (m *Executor) Loops() []func(context.Context) {
	loops := []func(context.Context){
		m.backups.SampleRevisions, m.plainLog.noteOwnLog, m.limiter.count, m.wantFounders, m.logLostLeader,
		m.forecast, m.heal, m.logSettings,
		m.repairSchedule, m.logAlone, m.awaitWayBack,
	}
	loops = append(loops, m.room.Loops()...)
	if compact := m.member.Compactor; compact != nil {
		loops = append(loops, func(ctx context.Context) { compact(ctx, m.compactions) })
	}
	return loops
}

// Close stops all tasks and planning. It does nothing if m is nil.
func (m *Executor) Close() {
	if m == nil {
		return
	}
	if m.coordinator != nil {
		m.compactor.Stop()
		m.checker.Close()
		m.coordinator.Close()
		m.plain.loop.Stop()
	}
	m.agent.Close()
}

// Figures returns the sizes, progress and health of this member, which the leader uses to plan maintenance.
func (m *Executor) Figures() *schedulepb.Figures { return m.figures.read() }

// Defragmenting reports whether this member's database is being defragmented, as a maintenance task or by a direct call.
func (m *Executor) Defragmenting() bool { return m.defrag.isRunning() }

// Schedule returns the current schedule as this member knows it. The caller must not modify it.
func (m *Executor) Schedule() *schedulepb.State { return m.plain.current() }

// OpenRuns returns the number of open runs that users have requested.
func (m *Executor) OpenRuns() (open int64) {
	for _, run := range m.schedule.Now().Runs {
		if run.State == schedulepb.Run_OPEN {
			open++
		}
	}
	return open
}

// Room returns the part that keeps the file of this member below its quota.
func (m *Executor) Room() *nospace.RoomMaker { return m.room }

// Backups returns the worker that takes the backups of this member.
func (m *Executor) Backups() *backups.Worker { return m.backups }

// Rebuild replaces this member's database with an image from another member.
func (m *Executor) Rebuild(ctx context.Context, o repair.Options) (repair.Result, error) {
	return m.rebuilder.Rebuild(ctx, o)
}

// Restore rolls the running cluster back to a snapshot or to an older revision.
func (m *Executor) Restore(ctx context.Context, o restore.Options) (restore.Result, error) {
	return m.restorer.Restore(ctx, o)
}

// HashKV returns the hash of this member's history up to rev. If rev is 0, the hash includes the newest revision.
func (m *Executor) HashKV(ctx context.Context, rev int64) (*pb.HashKVResponse, error) {
	return m.histories.hashForClient(ctx, rev)
}
