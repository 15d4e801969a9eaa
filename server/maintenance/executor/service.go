package executor

import (
	"context"
	"io"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/admin"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

// EtcdService implements rpc.Maintenance, which serves etcd's Maintenance service. Its calls affect this member only.
type EtcdService struct {
	apiVersion       string
	limit            quota.Limit
	rival            func() error // see Member.Rival
	logStall         func() error // see Member.LogStall
	commitStall      func() error // see lifetime.CommitStall
	leaderlessAdvice string

	state      *replica.State
	node       raft
	leadership *reconfig.Leadership
	histories  histories
	view       *clusterView
	agent      *maintenance.Agent
	workers    *workers
	jobs       *Jobs
	metrics    *metrics.Metrics
	logger     *zap.Logger
}

func (m *EtcdService) Alarms() []*pb.AlarmMember { return m.view.Alarms() }

func (m *EtcdService) HashKV(ctx context.Context, rev int64) (*pb.HashKVResponse, error) {
	return m.histories.hashForClient(ctx, rev)
}

func (m *EtcdService) Status() *pb.StatusResponse {
	raft, sizes := m.node.Status(), m.state.Backend.Sizes()
	var problems []string
	if m.rival != nil {
		if rival := m.rival(); rival != nil {
			problems = append(problems, "there are two clusters: "+rival.Error())
		}
	}
	if m.logStall != nil {
		if stall := m.logStall(); stall != nil {
			problems = append(problems, stall.Error())
		}
	}
	if m.commitStall != nil {
		if stall := m.commitStall(); stall != nil {
			problems = append(problems, stall.Error())
		}
	}
	if damage := m.histories.healer.Status(); damage != "" {
		problems = append(problems, "the database is damaged: "+damage)
	}
	if raft.Lead == 0 && m.leaderlessAdvice != "" {
		problems = append(problems, m.leaderlessAdvice)
	}
	return &pb.StatusResponse{
		Errors:           problems,
		Version:          m.apiVersion,
		DbSize:           sizes.File,
		DbSizeInUse:      sizes.Live(),
		DbSizeQuota:      m.limit.Bytes(),
		Leader:           raft.Lead,
		RaftIndex:        raft.Commit,
		RaftTerm:         raft.Term,
		RaftAppliedIndex: raft.Applied,
		IsLearner:        m.state.Learner.Load(),
		StorageVersion:   m.state.Cluster.Version(),
		DowngradeInfo:    m.DowngradeInfo(),
	}
}

// Defragment defragments this member as a maintenance task, so it waits until no other member is under maintenance. Without a leader, and
// while the log must be plain, the schedule cannot contain the task. In these cases, the defragmentation runs outside of the
// schedule; see maintenance.Asked.Unscheduled.
//
// The defragmentation speeds up if it would otherwise miss the caller's deadline. If the caller disconnects, it still waits for its turn and
// runs to its end: etcdctl waits only 5 s for each member, and etcd completes the defragmentation as well.
func (m *EtcdService) Defragment(ctx context.Context) (*pb.DefragmentResponse, error) {
	deadline, _ := ctx.Deadline()
	outcome, err := m.agent.Call(ctx, maintenance.Asked{
		Kind: schedulepb.Kind_DEFRAG, Reason: "requested by a client",
		HasLeader: m.view.HasLeader, PlainLog: m.view.PlainLog,
		Busy: m.view.busy, GoesOn: true,
		Work: maintenance.WorkerFunc(func(ctx context.Context, task *schedulepb.Task, report pace.ProgressFunc) (*schedulepb.Outcome, error) {
			return m.workers.defragment(pace.Until(ctx, deadline), task, report)
		}),
		Unscheduled: func(ctx context.Context) (*schedulepb.Outcome, error) {
			return m.workers.defragmenter.run(pace.Until(ctx, deadline), func(string, int64, int64) {})
		},
	})
	if err != nil {
		return nil, admin.CallError(err)
	}
	return defragmentResponse(outcome), nil
}

func (m *EtcdService) Hash(ctx context.Context) (uint32, error) {
	defer m.jobs.Start(JobHash, "whole database", m.logger).End()
	start := time.Now()
	hash, err := m.state.Backend.Hash(ctx)
	m.metrics.Hashed(time.Since(start))
	return hash, err
}

func (m *EtcdService) Snapshot(ctx context.Context, compact bool) (maintenance.Snapshot, string, error) {
	shown := m.jobs.Start(JobSnapshot, "pin", m.logger)
	var image *backend.Snapshot
	var err error
	if compact {
		image, err = m.state.Backend.CompactSnapshot(ctx, shown.Report)
	} else {
		image, err = m.state.Backend.Snapshot(ctx)
	}
	if err != nil {
		shown.End()
		return nil, "", err
	}
	return &savedSnapshot{
		Snapshot: image, ctx: ctx, start: time.Now(), shown: shown, done: m.metrics.SnapshotStreamed,
	}, m.state.Cluster.Version(), nil
}

// savedSnapshot is a snapshot that is sent to a client, slowly enough not to delay other requests. Its progress is reported as a job. Close
// reports how long the snapshot was open.
type savedSnapshot struct {
	*backend.Snapshot
	ctx   context.Context // context of the call
	start time.Time
	shown *Job
	done  func(time.Duration)
}

func (s *savedSnapshot) WriteTo(w io.Writer) (int64, error) {
	sent := int64(0)
	return s.Snapshot.Stream(s.ctx, writerFunc(func(p []byte) (int, error) {
		n, err := w.Write(p)
		sent += int64(n)
		s.shown.Report("send", sent, s.Size())
		return n, err
	}))
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func (s *savedSnapshot) Close() error {
	s.shown.End()
	s.done(time.Since(s.start))
	return s.Snapshot.Close()
}

func (m *EtcdService) MoveLeader(ctx context.Context, target uint64) error {
	return m.leadership.Move(ctx, target)
}

func (m *EtcdService) ClusterVersion() string { return m.state.Cluster.Version() }

func (m *EtcdService) DowngradeInfo() *pb.DowngradeInfo {
	d := m.state.Cluster.Downgrade()
	return &pb.DowngradeInfo{Enabled: d.Enabled, TargetVersion: d.TargetVersion}
}
