package executor

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

const (
	// figuresTimeout limits the time to collect the figures of all members.
	figuresTimeout = 3 * time.Second
	// leaderlessTimeout replaces figuresTimeout while there is no leader. Some members are probably down in this case, and waiting longer
	// for them is not worthwhile, because the figures are only shown to users.
	leaderlessTimeout = time.Second
	// A member counts as caught up if its applied index is at most caughtUpEntries lower than the commit index.
	caughtUpEntries = 1000
)

// clusterView implements maintenance.ClusterView and upkeep.View: the members of the cluster and their figures.
type clusterView struct {
	id           uint64
	cfg          *config.Config
	clock        func() time.Time
	state        *replica.State
	alarms       alarms
	node         raft
	peers        links
	limit        quota.Limit
	settings     *room.Settings
	wantedVoters func() int // see Member.WantedVoters
	compactions  compactions
	own          *memberFigures
	etcd         *peers.EtcdCaller
	syncs        syncTimer
}

// coordinated is the cluster view for the coordinator that uses the replicated schedule. While the log must be plain, plainSchedule
// maintains the cluster. IsLeader then returns false, so that this coordinator does nothing.
type coordinated struct{ *clusterView }

func (c coordinated) IsLeader() bool { return c.clusterView.IsLeader() && !c.PlainLog() }

func (v *clusterView) Now() time.Time                 { return v.clock() }
func (v *clusterView) IsLeader() bool                 { return v.node.IsLeader() }
func (v *clusterView) LeaderChanged() <-chan struct{} { return v.node.LeaderChanged() }
func (v *clusterView) PlainLog() bool                 { return v.state.Cluster.PlainLog() }
func (v *clusterView) Alarms() []*pb.AlarmMember      { return v.alarms.list() }
func (v *clusterView) HasLeader() bool                { return v.node.Lead() != 0 }

// Answers reports whether another member answers a call.
func (v *clusterView) Answers(ctx context.Context, id uint64) bool { return v.peers.Answers(ctx, id) }

func (v *clusterView) Members() []uint64 {
	var ids []uint64
	for _, m := range v.state.Cluster.Members() {
		ids = append(ids, m.ID)
	}
	return ids
}

// SyncTime implements upkeep.View.
func (v *clusterView) SyncTime(ctx context.Context) time.Duration {
	return v.syncs.read(ctx, cmp.Or(v.cfg.WALDir, filepath.Dir(v.state.Backend.Path())))
}

// Figures returns the figures of every member, sorted by ID. It asks the members in parallel. If a member does not answer within
// figuresTimeout, Unhealthy says so.
func (v *clusterView) Figures(ctx context.Context) []*schedulepb.Figures {
	// Read the commit index before asking the members. Otherwise, entries that are committed while a member answers would make the member
	// look as if it lagged.
	committed, lead := v.node.CommittedIndex(), v.node.Lead()
	timeout := figuresTimeout
	if lead == 0 {
		timeout = leaderlessTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	members := v.state.Cluster.Members()
	out := make([]*schedulepb.Figures, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			switch version, etcd := v.peers.EtcdVersion(m.ID); {
			case m.ID == v.id:
				out[i] = v.own.read()
			case etcd && m.Started():
				out[i] = v.askEtcd(ctx, m, version, lead)
			case !m.Started() && !etcd && !v.peers.ActiveSince(m.ID).IsZero():
				out[i] = v.askNewMember(ctx, m)
			default:
				asked, began := v.Now(), time.Now()
				out[i] = AskFigures(ctx, v.peers, m)
				maintenance.CompareClock(out[i], asked, time.Since(began))
			}
			out[i].Member = m.ID
			out[i].IsLeader = m.ID == lead
			out[i].IsLearner = m.IsLearner
			out[i].Joined = m.Joined
			if m.Name != "" {
				out[i].Name = m.Name
			}
			if out[i].Unhealthy == "" && out[i].Applied+caughtUpEntries < committed {
				out[i].Unhealthy = health.Lags
			}
		})
	}
	asking.Wait()
	slices.SortFunc(out, func(a, b *schedulepb.Figures) int { return cmp.Compare(a.Member, b.Member) })
	return out
}

// askNewMember returns the figures of a member that runs, but has not published itself. It cannot do that before it has
// the state of the leader, so only the member knows if its disk is the reason.
func (v *clusterView) askNewMember(ctx context.Context, m membership.Member) *schedulepb.Figures {
	f := AskFigures(ctx, v.peers, m)
	if own := callFigures(ctx, v.peers, m.ID); own.FullDisk.GetForState() {
		f.Name = own.Name
		f.FullDisk, f.DiskFree, f.DiskNeeds = own.FullDisk, own.DiskFree, own.DiskNeeds
		f.Unhealthy = "was added and has no room for the leader's database"
	}
	return f
}

// askEtcd returns the figures of a member that runs etcd, as far as etcd provides them. The calls may need
// a token of the user root, and creating one may add an entry to the log, so usually only the leader asks. During a
// NOSPACE alarm, every member does, because the advice depends on the fullest file.
func (v *clusterView) askEtcd(
	ctx context.Context, m membership.Member, version string, lead uint64,
) *schedulepb.Figures {
	var obstacle string
	if _, etcd := v.peers.EtcdVersion(lead); etcd {
		obstacle = "runs etcd " + version +
			", and so does the leader: maintenance needs a leader that runs Upkeep (" +
			cmdline.Ctl("move-leader ID") + ")"
	}
	if lead != v.id && len(v.state.Alarms.List(pb.AlarmType_NOSPACE)) == 0 {
		return &schedulepb.Figures{
			Unhealthy: cmp.Or(obstacle, "runs etcd "+version+", and only the leader collects its figures"),
		}
	}
	f := v.etcd.Figures(ctx, m)
	f.Unhealthy = cmp.Or(obstacle, f.Unhealthy)
	if f.File == 0 {
		return f
	}
	f.Quota = cmp.Or(f.Quota, v.settings.Report().FlagQuota)
	// etcd does not report whether it has deleted all compacted revisions. So assume that it has finished the last compaction that this
	// member has applied.
	f.CompactRevision = v.state.Store.CompactRevision()
	f.NoSpace = v.alarms.raised(m.ID, pb.AlarmType_NOSPACE)
	f.Corrupt = v.alarms.raised(m.ID, pb.AlarmType_CORRUPT)
	return f
}

// busyTimeout is how long a member has to report that it is busy. If it does not answer in time, it counts as idle.
const busyTimeout = time.Second

// busy returns the name of a member that is under maintenance although the schedule contains no open task. An example is a defragmentation
// that started when there was no leader. It returns "" if there is none.
func (v *clusterView) busy(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for _, m := range v.Figures(ctx) {
		if m.Busy != "" && v.state.Schedule.Now().Open == nil {
			return maintenance.NameOf(m)
		}
	}
	return ""
}

// AskFigures requests the figures of another member that runs Upkeep. If it does not answer, Unhealthy contains the reason.
func AskFigures(ctx context.Context, through network, m membership.Member) *schedulepb.Figures {
	if !m.Started() {
		return &schedulepb.Figures{NotStarted: true, Unhealthy: "was added and has not been started yet"}
	}
	return callFigures(ctx, through, m.ID)
}

func callFigures(ctx context.Context, through network, id uint64) *schedulepb.Figures {
	conn, err := through.Conn(id)
	if err != nil {
		return &schedulepb.Figures{Unhealthy: health.NoAnswer} // the member was just added or removed
	}
	figures, err := peerpb.NewPeerClient(conn).Figures(ctx, &schedulepb.FiguresRequest{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return &schedulepb.Figures{Unhealthy: "runs a version that does not support maintenance"}
	case err != nil:
		return &schedulepb.Figures{Unhealthy: health.NoAnswer}
	}
	return figures
}

// Flags returns the policy from this member's flags.
func (v *clusterView) Flags() *schedulepb.Policy {
	p := v.cfg.Upkeep.Policy()
	if v.wantedVoters != nil {
		p.Members = &schedulepb.MembersPolicy{Voters: int32(v.wantedVoters())}
	}
	return p
}

// Retained returns the newest revision at which the retention allows a compaction, or 0 if it allows none.
func (v *clusterView) Retained(now time.Time) maintenance.Retained {
	retention := v.settings.Retention()
	// A retention of 0 in the policy also keeps a recovery from compacting.
	r := maintenance.Retained{Configured: retention.Enabled() || room.SetsRetention(v.settings.Policy())}
	switch {
	case retention.Period > 0:
		r.Revision, _, _ = v.compactions.Expired(now, retention.Period)
	case retention.Revisions > 0:
		r.Revision = v.state.Store.Revision() - retention.Revisions
	}
	if r.Revision <= max(v.state.Store.CompactRevision(), 1) {
		r.Revision = 0
	}
	return r
}

// Compactable returns the newest revision that is compacted, or that the retention allows to compact.
func (v *clusterView) Compactable() int64 {
	return max(v.Retained(v.Now()).Revision, v.state.Store.CompactRevision())
}

// SparesDisk reports whether the cluster can accept writes even if the disk of this member is full. This is the case if the other voters
// that answer and have free disk space are a majority.
func (m *Executor) SparesDisk(ctx context.Context) bool {
	voters, well := 0, 0
	for _, f := range m.view.Figures(ctx) {
		if f.IsLearner {
			continue
		}
		voters++
		if f.Member != m.member.ID && f.File > 0 && f.FullDisk == nil && maintenance.TakesPart(f) {
			well++
		}
	}
	return well > voters/2
}
