package executor

import (
	"cmp"
	"context"
	"math/rand/v2"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/backups"
	"github.com/upkeep-kv/upkeep/server/maintenance/nospace"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
)

// scratchName is the name of the directory, inside the data directory, in which backups are restored to verify them.
const scratchName = "backup.scratch"

// Open returns the Executor of a member. It starts the agent, which executes the tasks that the schedule has for this
// member.
func Open(of Member) *Executor {
	of.Settings = cmp.Or(of.Settings, RoomSettings(of.Config))
	m := &Executor{member: &of}
	m.openState()
	m.openFigures()
	m.openWorkers()
	m.openPlainLog()
	m.openRoom()
	m.openRestorer()
	return m
}

// openState creates the parts that read and change the state of this member.
func (m *Executor) openState() {
	of := m.member
	m.schedule = replicatedSchedule{State: of.State.Schedule, log: of.Log, clock: of.Clock}
	m.alarms = newAlarms(of)
	m.histories = newHistories(of)
	m.histories.figures = func(ctx context.Context) []*schedulepb.Figures { return m.view.Figures(ctx) }
	m.compactions = compactions{
		clock: of.Clock, store: of.State.Store, schedule: m.schedule, node: of.Node, log: of.Log, logger: of.Logger,
		ages: of.State.Timeline.Ages(), settings: of.Settings,
	}
	m.limiter = limiter{
		id: of.ID, clock: of.Clock, state: of.State, schedule: m.schedule, node: of.Node, peers: of.Transport,
	}
	m.defrag = &defragmenter{
		id: of.ID, dir: of.Dir.Snap, limit: of.Limit, backend: of.State.Backend, store: of.State.Store,
		jobs: of.Jobs, copied: of.Observer.Copied, metrics: of.Metrics, logger: of.Logger,
	}
}

// openFigures creates the parts that collect the figures of this member and of the cluster.
func (m *Executor) openFigures() {
	of := m.member
	m.figures = &memberFigures{
		id: of.ID, cfg: of.Config, clock: of.Clock, state: of.State, alarms: m.alarms,
		node: of.Node, peers: of.Transport, votes: of.Votes, healer: of.Healer,
		limit: of.Limit, space: of.Space, safety: of.Safety, account: m.Account,
		writesWait: of.WritesWait, logStall: of.LogStall, expiring: of.Expiring,
		guard:      of.Guard,
		files:      of.Files,
		stalledFor: of.LogStalledFor,
		logSync:    of.LogSync, jobs: of.Jobs, pace: of.Pace, defrag: m.defrag,
		settings: of.Settings, writeRate: of.WriteRate,
		commits: lifetime.CommitStall{Backend: of.State.Backend, Limit: of.Config.RequestTimeout()},
	}
	tokens := newRootTokens(of.State.Auth, of.Log)
	m.view = &clusterView{
		id: of.ID, cfg: of.Config, clock: of.Clock, state: of.State, alarms: m.alarms,
		node: of.Node, peers: of.Transport, limit: of.Limit, wantedVoters: of.WantedVoters,
		settings: of.Settings, compactions: m.compactions, own: m.figures,
		etcd: &peers.EtcdCaller{Secure: of.SecureClient, Token: tokens.get},
	}
	m.wayBack = &wayBack{member: of, view: m.view, histories: m.histories}
	m.figures.wayBack = m.wayBack
}

// openWorkers creates the workers, and starts the agent that calls them.
func (m *Executor) openWorkers() {
	of := m.member
	r := of.State
	m.rebuilder = repair.NewRebuilder(repair.RebuilderConfig{
		MemberID: of.ID, Cluster: r.Cluster, Alarms: r.Alarms, Node: of.Node, Transport: of.Transport,
		Images: of.Images, Histories: m.histories, Logger: of.Logger, Pause: &r.LoadNanos,
		StrayCorrupt: m.alarms.strayCorrupt, Lower: m.alarms.lower, Figures: m.view.Figures, Healer: of.Healer,
		KeepDamaged: func() (string, error) {
			if r.Backend.Damage() == nil {
				return "", nil
			}
			return of.Dir.LinkDamaged()
		},
	})
	m.backups = backups.NewWorker(backups.Config{
		Backend: r.Backend, Store: r.Store, ClusterID: of.ClusterID, MemberID: of.ID, MemberName: of.Config.Name,
		Scratch: filepath.Join(of.Dir.Root, scratchName), Schedule: r.Schedule, Flags: of.Config.Upkeep.Policy(),
		Timeline: r.Timeline, Histories: m.histories, Pace: of.Pace, Logger: of.Logger,
		Observer: of.Observer.Backups, Open: of.OpenBackups, Now: of.Clock,
		Lineage: of.Lineage, CatchUp: of.Node.LinearizableRead, HasLeader: func() bool { return of.Node.Lead() != 0 },
		Ready: of.Publication.Ready,
	})
	m.workers = &workers{
		backend: r.Backend, store: r.Store, log: of.Log, schedule: m.schedule, alarms: m.alarms,
		histories: m.histories, leadership: of.Leadership, members: of.Members, view: m.view, logger: of.Logger,
		defragmenter: m.defrag, rebuilder: m.rebuilder, backups: m.backups,
	}
	m.agent = maintenance.StartAgent(maintenance.AgentConfig{
		Member: of.ID, Incarnation: rand.Uint64() | 1,
		Schedule: m.schedule, Workers: m.workers.byKind(), Now: of.Clock,
		Timing: maintenance.DefaultTiming(of.Config.ElectionTimeout), Logger: of.Logger, Observer: of.Observer.Tasks,
	})
	m.figures.agent = m.agent
}

// openPlainLog creates the parts for the time in which the log must be plain.
func (m *Executor) openPlainLog() {
	of := m.member
	m.plainLog = plainLogSwitch{
		view: m.view, cluster: of.State.Cluster, schedule: m.schedule, ownLog: of.State.Changed.OwnLog,
		node: of.Node, peers: of.Transport, publication: of.Publication, logger: of.Logger,
	}
	m.plain = &plainSchedule{
		id: of.ID, electionTimeout: of.Config.ElectionTimeout, cluster: of.State.Cluster, replicated: m.schedule,
		changed: of.State.Changed.Plain, node: of.Node, peers: of.Transport, publication: of.Publication,
		workers: m.workers, view: m.view, observer: of.Observer.TasksOfOthers, logger: of.Logger,
	}
}

func (m *Executor) openRoom() {
	of := m.member
	m.room = nospace.NewRoomMaker(nospace.Member{
		ID: of.ID, Config: of.Config, State: of.State, Limit: of.Limit, Settings: of.Settings, Space: of.Space,
		Pace: of.Pace, Logger: of.Logger,
		Executor: roomSteps{clusterView: m.view, agent: m.agent, workers: m.workers, last: map[uint64]lastFigures{}},
	})
	m.figures.room = m.room
}

func (m *Executor) openRestorer() {
	of := m.member
	r := of.State
	m.restorer = restore.New(restore.Config{
		MemberID: of.ID, SnapDir: of.Dir.Snap, Safety: of.Safety, Bump: of.Config.RecoveryBump(),
		FreeBytes: of.Disk.Free,
		Backend:   r.Backend, Store: r.Store, Cluster: r.Cluster, Node: of.Node, Transport: of.Transport,
		Images: of.Images, Histories: m.histories, Agent: m.agent, Logger: of.Logger, Busy: m.view.busy,
		Propose: of.Log.Propose, Pause: &r.LoadNanos, UntilStopping: of.UntilStopping,
		RequestTimeout: of.Config.RequestTimeout(), Admit: m.room.AdmitRestore, Figures: m.view.Figures,
		Inherit: m.backups.Inherit, AwaitTask: m.awaitTask,
	})
}
