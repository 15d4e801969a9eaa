package executor

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/nospace"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

// testMember is a member with a real replicated state. Its log applies each command at once. Its raft node and its peers are fakes.
type testMember struct {
	state   *replica.State
	index   uint64
	lead    uint64
	peers   map[uint64]*schedulepb.Figures // the answers of the other members; a member without one does not answer
	metrics *metrics.Metrics
}

const self = 1

func newTestMember(t *testing.T) *testMember {
	t.Helper()
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	m := &testMember{lead: self, state: &replica.State{Backend: b, Changed: replica.NewChanges()}, peers: map[uint64]*schedulepb.Figures{}}
	m.metrics = metrics.New(prometheus.NewRegistry(), false)
	err = m.state.Load(replica.Config{
		MemberID: self, ClusterID: 7, MaxLearners: 1, Leases: lease.Config{MinTTL: 2}, Auth: auth.Config{BcryptCost: 4},
		Apply:   apply.Config{Logger: zap.NewNop(), MembershipChanged: func() {}},
		Metrics: m.metrics, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		m.state.Hub.Close()
		m.state.Lessor.Close()
		m.state.Auth.Close()
		m.state.Store.Close()
	})
	return m
}

// add adds a member. If name is not empty, the member has also been started and has published that name.
func (m *testMember) add(t *testing.T, id uint64, name string) {
	t.Helper()
	change := membership.Change{
		Type:   raftpb.ConfChangeAddNode,
		Member: membership.Member{ID: id, Name: name, PeerURLs: []string{"http://" + name + ":2380"}},
	}
	if name != "" {
		change.Member.ClientURLs = []string{"http://" + name + ":2379"}
	}
	m.index++
	result := m.state.Machine.ApplyConfChange(m.index, 1, change.ConfChange(), func(bool) *raftpb.ConfState { return &raftpb.ConfState{} })
	if result.Err != nil {
		t.Fatal(result.Err)
	}
	if name == "" {
		return
	}
	err := m.ProposeOwn(t.Context(), &pb.InternalRaftRequest{ClusterMemberAttrSet: &pb.ClusterMemberAttrSetRequest{
		Member_ID: id, MemberAttributes: &pb.Attributes{Name: name, ClientUrls: change.Member.ClientURLs}, LogTerm: 2, LogIndex: m.index,
	}})
	if err != nil {
		t.Fatal(err)
	}
}

func (m *testMember) Propose(_ context.Context, r *pb.InternalRaftRequest) (any, error) {
	m.index++
	result := m.state.Machine.Apply(raftnode.Entry{Index: m.index, Term: 1, Commands: []*pb.InternalRaftRequest{r}})[0]
	return result.Value, result.Err
}

func (m *testMember) ProposeOwn(ctx context.Context, r *pb.InternalRaftRequest) error {
	_, err := m.Propose(ctx, r)
	return err
}

func (m *testMember) put(t *testing.T, key, value string) {
	t.Helper()
	if _, err := m.Propose(t.Context(), &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}); err != nil {
		t.Fatal(err)
	}
}

func (m *testMember) IsLeader() bool                         { return m.lead == self }
func (m *testMember) Lead() uint64                           { return m.lead }
func (m *testMember) LeaderChanged() <-chan struct{}         { return nil }
func (m *testMember) LinearizableRead(context.Context) error { return nil }
func (m *testMember) CommittedIndex() uint64                 { return m.index }
func (m *testMember) AppliedIndex() uint64                   { return m.index }
func (m *testMember) KeptLog() (int64, int64)                { return 0, 0 }
func (m *testMember) StopsEtcd() uint64                      { return 0 }
func (m *testMember) Status() raftnode.Status {
	return raftnode.Status{ID: self, Lead: m.lead, Commit: m.index, Applied: m.index}
}

func (m *testMember) EtcdVersion(uint64) (string, bool)          { return "", false }
func (m *testMember) Answers(_ context.Context, id uint64) bool  { return m.peers[id] != nil }
func (m *testMember) Silence(uint64) (time.Duration, bool, bool) { return 0, false, false }
func (m *testMember) ActiveSince(uint64) time.Time               { return time.Time{} }
func (m *testMember) RoomForState(uint64) int64                  { return 0 }

func (m *testMember) Conn(id uint64) (grpc.ClientConnInterface, error) {
	return peerConn{answer: m.peers[id]}, nil
}

// peerConn answers the call Figures.
type peerConn struct {
	grpc.ClientConnInterface
	answer *schedulepb.Figures
}

func (p peerConn) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	figures, ok := reply.(*schedulepb.Figures)
	if !ok || p.answer == nil {
		return status.Error(codes.Unavailable, method)
	}
	proto.Merge(figures, p.answer)
	return nil
}

func (m *testMember) schedule() replicatedSchedule {
	return replicatedSchedule{State: m.state.Schedule, log: m, clock: time.Now}
}

func (m *testMember) alarms() alarms {
	return alarms{applied: m.state.Alarms, cluster: m.state.Cluster, log: m}
}

func (m *testMember) view(t *testing.T) *clusterView {
	t.Helper()
	agent := maintenance.StartAgent(maintenance.AgentConfig{
		Member: self, Schedule: m.schedule(), Timing: maintenance.DefaultTiming(time.Second), Logger: zap.NewNop(),
	})
	t.Cleanup(agent.Close)
	own := &memberFigures{
		id: self, cfg: config.Default(), clock: time.Now, state: m.state, alarms: m.alarms(), node: m, peers: m,
		votes: &reconfig.Votes{}, space: quota.NewDiskSpace(t.TempDir(), "", nil, zap.NewNop()),
		account: func() *schedulepb.Account { return nil },
		jobs:    &Jobs{}, defrag: &defragmenter{}, agent: agent, settings: RoomSettings(config.Default()),
		commits: lifetime.CommitStall{Backend: m.state.Backend, Limit: time.Minute},
		limit:   quota.Limit{Size: m.state.Backend.QuotaBytes},
	}
	own.room = nospace.NewRoomMaker(nospace.Member{Config: own.cfg, Settings: own.settings})
	return &clusterView{id: self, clock: time.Now, state: m.state, node: m, peers: m, own: own}
}

// The figures tell the leader why it cannot maintain a member: the member does not answer, was never started, or lags.
func TestFiguresOfAllMembers(t *testing.T) {
	m := newTestMember(t)
	for i, name := range []string{"m1", "m2", "m3", "", "m5"} {
		m.add(t, uint64(i+1), name)
	}
	m.index += 2 * caughtUpEntries
	m.put(t, "k", "v")
	m.peers[2] = &schedulepb.Figures{Applied: m.index, File: 1}
	m.peers[5] = &schedulepb.Figures{Applied: 5, File: 1}
	want := []string{"", "", health.NoAnswer, "was added and has not been started yet", health.Lags}
	for i, f := range m.view(t).Figures(t.Context()) {
		if f.Member != uint64(i+1) || f.Unhealthy != want[i] || f.IsLeader != (f.Member == self) {
			t.Errorf("member %d: leads %v, unhealthy %q, want %q", f.Member, f.IsLeader, f.Unhealthy, want[i])
		}
	}
}

// When the last member that runs etcd is removed, the log is no longer plain. The leader must be notified at once, because it would
// otherwise continue with its schedule in memory, while tasks can also start in the replicated schedule.
func TestLastEtcdMemberIsRemoved(t *testing.T) {
	m := newTestMember(t)
	m.add(t, 1, "m1")
	m.add(t, 2, "m2")
	err := m.ProposeOwn(t.Context(), &pb.InternalRaftRequest{ClusterMemberAttrSet: &pb.ClusterMemberAttrSetRequest{
		Member_ID: 2, MemberAttributes: &pb.Attributes{Name: "m2", ClientUrls: []string{"http://m2:2379"}}, // etcd publishes no position
	}})
	if err != nil || !m.state.Cluster.PlainLog() {
		t.Fatalf("%v, plain log: %v", err, m.state.Cluster.PlainLog())
	}
	<-m.state.Changed.Plain
	removed := membership.Change{Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: 2}}
	m.index++
	m.state.Machine.ApplyConfChange(m.index, 1, removed.ConfChange(), func(bool) *raftpb.ConfState { return &raftpb.ConfState{} })
	if len(m.state.Changed.Plain) != 1 || len(m.state.Changed.OwnLog) != 1 || m.state.Cluster.PlainLog() {
		t.Errorf("no signal that the log is no longer plain")
	}
}

// A defragmentation shrinks the file, and reports the hash of the history so that members can be compared.
func TestDefragment(t *testing.T) {
	m := newTestMember(t)
	for range 100 {
		m.put(t, "k", strings.Repeat("v", 10_000))
	}
	value, err := m.Propose(t.Context(), &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: m.state.Store.Revision()}})
	if err != nil {
		t.Fatal(err)
	}
	<-value.(rpc.CompactResult).Done()
	want, err := m.state.Store.HashKV(t.Context(), 0)
	if err := errors.Join(err, m.state.Backend.Flush(t.Context())); err != nil {
		t.Fatal(err)
	}
	d := &defragmenter{
		backend: m.state.Backend, store: m.state.Store, jobs: &Jobs{}, metrics: m.metrics, logger: zap.NewNop(),
	}
	phases := map[string]bool{}
	outcome, err := d.run(t.Context(), func(phase string, _, _ int64) {
		phases[phase] = true
		if !d.isRunning() || len(d.jobs.List()) != 1 {
			t.Error("a running defragmentation is not shown")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	resp := defragmentResponse(outcome)
	if resp.HashKv != want.Hash || resp.HashRevision != want.HashRevision || resp.SizeAfter == 0 || resp.SizeAfter > resp.SizeBefore/2 {
		t.Errorf("got %v, want hash %d of revision %d", resp, want.Hash, want.HashRevision)
	}
	if !phases["hash"] || d.isRunning() || len(d.jobs.List()) != 0 {
		t.Errorf("phases %v, jobs left: %v", phases, d.jobs.List())
	}
}

// Recovery disarms the NOSPACE alarms of all members. The message in its outcome names the alarms that still block writes.
func TestRecoverLowersAlarms(t *testing.T) {
	m := newTestMember(t)
	m.add(t, 1, "m1")
	m.add(t, 2, "m2")
	for _, a := range []quota.Alarm{{Member: 1, Type: pb.AlarmType_NOSPACE}, {Member: 2, Type: pb.AlarmType_NOSPACE}, {Member: 2, Type: pb.AlarmType_CORRUPT}} {
		if err := m.ProposeOwn(t.Context(), &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: a.Member, Alarm: a.Type}}); err != nil {
			t.Fatal(err)
		}
	}
	w := workers{alarms: m.alarms()}
	outcome, err := w.recover(t.Context(), &schedulepb.Task{}, func(string, int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	if left := m.state.Alarms.List(pb.AlarmType_NONE); len(left) != 1 || left[0].Type != pb.AlarmType_CORRUPT {
		t.Errorf("raised afterwards: %v", left)
	}
	if !strings.Contains(outcome.Message, "2 NOSPACE alarms") || !strings.Contains(outcome.Message, "writes are still refused") {
		t.Errorf("message %q", outcome.Message)
	}
}

// A limit may be needed most while a member is down.
func TestLimitWhileAMemberIsDown(t *testing.T) {
	m := newTestMember(t)
	m.add(t, 1, "m1")
	m.add(t, 2, "m2")
	l := limiter{id: self, clock: time.Now, state: m.state, schedule: m.schedule(), node: m, peers: m}
	keys := int64(5)
	limit := &schedulepb.SetLimit{Prefix: []byte("a/"), Keys: &keys}
	if _, err := l.SetLimit(t.Context(), &upkeeppb.SetLimitRequest{Limit: limit}); err != nil {
		t.Fatal(err)
	}
	if resp, err := l.Limits(t.Context()); err != nil || len(resp.Limits) != 1 || len(resp.Missing) != 1 {
		t.Errorf("got %v, %v, want one limit, and m2 as missing", resp, err)
	}
}

// While the log may contain only entries that etcd understands, new retention samples cannot be replicated, so the leader keeps them in
// memory. Retention uses both these samples and the replicated ones.
func TestSamplesInPlainLog(t *testing.T) {
	m := newTestMember(t)
	plain, taken := false, time.Time{}
	r := compactions{
		store: m.state.Store, log: refusingOwn{m, &plain}, ages: m.state.Timeline.Ages(),
		clock: func() time.Time { return taken },
	}
	const samples = 120 // one per minute; during the second half, the log must be plain
	start, revisions := time.Now(), make([]int64, samples)
	for i := range samples {
		plain = i >= samples/2
		m.put(t, "k", "v")
		revisions[i] = m.state.Store.Revision()
		taken = start.Add(time.Duration(i) * time.Minute)
		if err := r.Sample(t.Context(), taken, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, expired := range []int{samples/2 - 10, samples/2 + 10} {
		now := start.Add(time.Duration(expired)*time.Minute + time.Hour)
		// No real time passes, so the minute between the two kinds of samples may not count.
		if rev, _, ok := r.Expired(now, time.Hour); !ok || rev > revisions[expired] || rev < revisions[expired-1] {
			t.Errorf("revision %d has expired (%v), want %d", rev, ok, revisions[expired])
		}
	}
	if last := m.state.Timeline.Last(); !last.Equal(start.Add((samples/2 - 1) * time.Minute)) {
		t.Errorf("the replicated samples end at %v", last)
	}
}

// refusingOwn refuses retention samples while *plain is true, like a log that must be plain.
type refusingOwn struct {
	commands
	plain *bool
}

func (r refusingOwn) ProposeOwn(ctx context.Context, req *pb.InternalRaftRequest) error {
	if *r.plain && req.RetentionSample != nil {
		return raftnode.ErrPlainLog
	}
	return r.commands.ProposeOwn(ctx, req)
}

// lagging is a leader that applies further entries when it catches up.
type lagging struct {
	*testMember
	catchUp func() error
}

func (l lagging) LinearizableRead(context.Context) error { return l.catchUp() }

func TestLaggingLeaderDoesNotCompactByAnOldRetention(t *testing.T) {
	m := newTestMember(t)
	m.put(t, "k", "v")
	settings := RoomSettings(&config.Config{AutoCompaction: autocompact.Retention{Revisions: 1}})
	settings.Follow(m.state.Schedule, m.state.Backend)
	r := compactions{log: m, settings: settings, schedule: m.schedule()}
	r.node = lagging{m, func() error {
		set := &schedulepb.SetPolicy{Policy: &schedulepb.Policy{Retention: new(int64(0))}}
		command := &schedulepb.Command{Action: &schedulepb.Command_SetPolicy{SetPolicy: set}}
		_, err := r.schedule.Propose(t.Context(), command)
		return err
	}}
	err := ifRetentionUnchanged{r, settings.Retention()}.Compact(t.Context(), 2, "")
	if rev := m.state.Store.CompactRevision(); err == nil || rev > 0 {
		t.Errorf("revision %d is compacted: %v", rev, err)
	}
}
