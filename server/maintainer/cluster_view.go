package maintainer

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/etcdmembers"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/server/upkeep"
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
	*host
	samples samples
	own     *memberFigures
	etcd    *etcdmembers.Caller
}

// coordinated is the cluster view for the coordinator that uses the replicated schedule. While the log must be plain, plainSchedule
// maintains the cluster. IsLeader then returns false, so that this coordinator does nothing.
type coordinated struct{ clusterView }

func (c coordinated) IsLeader() bool { return c.clusterView.IsLeader() && !c.PlainLog() }

func (v clusterView) Members() []uint64 {
	var ids []uint64
	for _, m := range v.State.Cluster.Members() {
		ids = append(ids, m.ID)
	}
	return ids
}

// SyncTime implements upkeep.View.
func (v clusterView) SyncTime(ctx context.Context) time.Duration {
	return v.own.syncs.read(ctx, cmp.Or(v.Config.WALDir, filepath.Dir(v.State.Backend.Path())))
}

// Figures returns the figures of every member, sorted by ID. It asks the members in parallel. If a member does not answer within
// figuresTimeout, Unhealthy says so.
func (v clusterView) Figures(ctx context.Context) []*schedulepb.Figures {
	// Read the commit index before asking the members. Otherwise, entries that are committed while a member answers would make the member
	// look as if it lagged.
	committed, lead := v.Node.CommittedIndex(), v.Node.Lead()
	timeout := figuresTimeout
	if lead == 0 {
		timeout = leaderlessTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	members := v.State.Cluster.Members()
	out := make([]*schedulepb.Figures, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			switch version, etcd := v.Transport.EtcdVersion(m.ID); {
			case m.ID == v.ID:
				out[i] = v.own.read()
			case etcd && m.Started():
				out[i] = v.askEtcd(ctx, m, version, lead)
			default:
				asked, began := v.Now(), time.Now()
				out[i] = AskFigures(ctx, v.Transport, m)
				maintenance.CompareClock(out[i], asked, time.Since(began))
			}
			out[i].Member, out[i].IsLeader, out[i].IsLearner = m.ID, m.ID == lead, m.IsLearner
			out[i].Joined = m.Joined
			if m.Name != "" {
				out[i].Name = m.Name
			}
			if out[i].Unhealthy == "" && out[i].Applied+caughtUpEntries < committed {
				out[i].Unhealthy = upkeep.Lags
			}
		})
	}
	asking.Wait()
	slices.SortFunc(out, func(a, b *schedulepb.Figures) int { return cmp.Compare(a.Member, b.Member) })
	return out
}

// askEtcd returns the figures of a member that runs etcd, as far as etcd provides them. Only the leader asks, because the calls may need a
// token of the user root, and creating one may add an entry to the log.
func (v clusterView) askEtcd(ctx context.Context, m member.Member, version string, lead uint64) *schedulepb.Figures {
	if lead != v.ID {
		reason := ", and only the leader collects its figures"
		if _, etcd := v.Transport.EtcdVersion(lead); etcd {
			reason = ", and so does the leader: maintenance needs a leader that runs Upkeep (`etcdctl move-leader`)"
		}
		return &schedulepb.Figures{Unhealthy: "runs etcd " + version + reason}
	}
	f := v.etcd.Figures(ctx, m)
	if f.File == 0 {
		return f
	}
	f.Quota = cmp.Or(f.Quota, v.Limit.Bytes())
	// etcd does not report whether it has deleted all compacted revisions. So assume that it has finished the last compaction that this
	// member has applied.
	f.CompactRevision = v.State.Store.CompactRevision()
	f.NoSpace = v.raised(m.ID, pb.AlarmType_NOSPACE)
	f.Corrupt = v.raised(m.ID, pb.AlarmType_CORRUPT)
	return f
}

// busyTimeout is how long a member has to report that it is busy. If it does not answer in time, it counts as idle.
const busyTimeout = time.Second

// busy returns the name of a member that is under maintenance although the schedule contains no open task. An example is a defragmentation
// that started when there was no leader. It returns "" if there is none.
func (v clusterView) busy(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for _, m := range v.Figures(ctx) {
		if m.Busy != "" && v.State.Schedule.Now().Open == nil {
			return maintenance.NameOf(m)
		}
	}
	return ""
}

// AskFigures requests the figures of another member that runs Upkeep. If it does not answer, Unhealthy contains the reason.
func AskFigures(ctx context.Context, through network, m member.Member) *schedulepb.Figures {
	if !m.Started() {
		return &schedulepb.Figures{NotStarted: true, Unhealthy: "was added and has not been started yet"}
	}
	conn, err := through.Conn(m.ID)
	if err != nil {
		return &schedulepb.Figures{Unhealthy: maintenance.NoAnswer} // there is no connection, because the member was just added or removed
	}
	figures, err := peerpb.NewPeerClient(conn).Figures(ctx, &schedulepb.FiguresRequest{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return &schedulepb.Figures{Unhealthy: "runs a version that does not support maintenance"}
	case err != nil:
		return &schedulepb.Figures{Unhealthy: maintenance.NoAnswer}
	}
	return figures
}

// Flags returns the policy from this member's flags.
func (v clusterView) Flags() *schedulepb.Policy {
	p := v.Config.Upkeep.Policy()
	if v.WantedVoters != nil {
		p.Members = &schedulepb.MembersPolicy{Voters: int32(v.WantedVoters())}
	}
	return p
}

// Retained returns the newest revision at which --auto-compaction-retention allows a compaction, or 0 if it allows none.
func (v clusterView) Retained(now time.Time) maintenance.Retained {
	retention := v.Config.AutoCompaction
	r := maintenance.Retained{Configured: retention.Enabled()}
	switch {
	case retention.Period > 0:
		expired, _ := v.samples.expired(now, retention.Period)
		r.Revision = expired.Revision
	case retention.Revisions > 0:
		r.Revision = v.State.Store.Revision() - retention.Revisions
	}
	if r.Revision <= max(v.State.Store.CompactRevision(), 1) {
		r.Revision = 0
	}
	return r
}

// compactable returns the newest revision that is compacted, or that the retention allows to compact.
func (v clusterView) compactable() int64 {
	return max(v.Retained(v.Now()).Revision, v.State.Store.CompactRevision())
}

// SparesDisk reports whether the cluster can accept writes even if the disk of this member is full. This is the case if the other voters
// that answer and have free disk space are a majority.
func (m *Maintainer) SparesDisk(ctx context.Context) bool {
	voters, well := 0, 0
	for _, f := range m.view.Figures(ctx) {
		if f.IsLearner {
			continue
		}
		voters++
		if f.Member != m.member.ID && f.File > 0 && f.FullDisk == nil {
			well++
		}
	}
	return well > voters/2
}
