package fleet

import (
	"context"
	"errors"
	"regexp"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// LookTimeout is how long a process may take to describe itself.
const LookTimeout = 2 * time.Second

const longestBackoff = 200 * time.Millisecond

// Nearby are the options for connections to a process on this machine. It is cheap to try again soon.
var Nearby = []grpc.DialOption{grpc.WithNoProxy(), grpc.WithConnectParams(grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: longestBackoff},
	MinConnectTimeout: 20 * time.Second,
})}

// process is the probe that asks a member through the API.
type process struct{ *Member }

var alarmKind = regexp.MustCompile(`alarm:\s*(\w+)`)

// look returns the view of a process. It does not use the methods of etcd's client, which would wait for a process that
// is not listening.
func (m process) look(ctx context.Context, _ bool) View {
	if last := m.lastView.Load(); last != nil && m.Blocked() {
		return *last
	}
	ctx, cancel := context.WithTimeout(ctx, LookTimeout)
	defer cancel()
	conn := m.Client().ActiveConnection()
	if conn.GetState() == connectivity.TransientFailure { // the process may have begun to listen since the last attempt
		conn.ResetConnectBackoff()
		brief, cancel := context.WithTimeout(ctx, longestBackoff)
		conn.WaitForStateChange(brief, connectivity.TransientFailure)
		cancel()
	}
	s, err := etcdpb.NewMaintenanceClient(conn).Status(ctx, &etcdpb.StatusRequest{})
	if err != nil {
		return View{}
	}
	v := View{
		ID: s.GetHeader().GetMemberId(), Leader: s.Leader, Applied: s.RaftAppliedIndex,
		Revision: s.GetHeader().GetRevision(), Size: s.DbSize, SizeInUse: s.DbSizeInUse, Learner: s.IsLearner,
	}
	for _, text := range s.Errors {
		if found := alarmKind.FindStringSubmatch(text); found != nil {
			v.Alarms = append(v.Alarms, found[1])
		}
	}
	// A learner of etcd refuses; the others know the voters.
	list, _ := etcdpb.NewClusterClient(conn).MemberList(ctx, &etcdpb.MemberListRequest{})
	for _, listed := range list.GetMembers() {
		if !listed.IsLearner {
			v.Voters = append(v.Voters, listed.PeerURLs...)
		}
	}
	m.lastView.Store(&v)
	return v
}

// busy reports whether a process has a maintenance task that is open or in progress.
func (m process) busy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, LookTimeout)
	defer cancel()
	// etcd has no such tasks.
	s, _ := upkeeppb.NewUpkeepClient(m.Client().ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{})
	return s.GetOpen() != nil || errors.Is(ctx.Err(), context.DeadlineExceeded)
}

func (m process) runsEtcd(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, LookTimeout)
	defer cancel()
	_, err := upkeeppb.NewUpkeepClient(m.Client().ActiveConnection()).GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
	return grpcstatus.Code(err) == codes.Unimplemented
}

// LeadsWithBacklog reports whether a blocked process leads, and has committed an entry since it was blocked. In a real
// defragmentation, it could not have applied this entry.
func (m *Member) LeadsWithBacklog(ctx context.Context) bool {
	before := m.lastView.Load()
	if before == nil || !m.Blocked() || m.MustRun() != nil || m.IsCut() {
		return false
	}
	s, err := etcdpb.NewMaintenanceClient(m.Client().ActiveConnection()).Status(ctx, &etcdpb.StatusRequest{})
	return err == nil && s.Leader == before.ID && s.RaftIndex > before.Applied
}
