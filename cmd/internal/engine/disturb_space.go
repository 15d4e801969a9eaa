package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// scheduledSpace is the state of the fault "full". The files do not grow: the engine raises NOSPACE whenever a member
// with a full file would.
type scheduledSpace struct {
	mu    sync.Mutex
	state diagnosis.Space
}

func (s *scheduledSpace) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = diagnosis.Space{}
}

func (s *scheduledSpace) follow(f diagnosis.Fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Follow(f)
}

// needsAlarm reports whether NOSPACE must be raised when a request is executed.
func (s *scheduledSpace) needsAlarm(a faults.Access) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Raised = s.state.Raised || a.Grows && len(s.state.Full) > 0
	return s.state.Raised
}

// showIn lets the status of a full member report a full file, because many jobs defragment only large ones.
func (s *scheduledSpace) showIn(response any, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status, _ := response.(*etcdserverpb.StatusResponse)
	if status == nil || !slices.Contains(s.state.Full, member) {
		return
	}
	const defaultQuota = 2 << 30 // etcd 3.5 does not report its quota
	status.DbSize = max(status.DbSize, cmp.Or(status.DbSizeQuota, defaultQuota))
	if !s.state.Compacted {
		status.DbSizeInUse = status.DbSize
	}
}

// fill makes all members count as full.
func (c *Cluster) fill() {
	filled := diagnosis.Fact{Kind: diagnosis.Filled}
	for _, m := range c.running() {
		filled.Members = append(filled.Members, m.name)
	}
	c.timeline.Note(history.ByCluster, "every member is full until it is compacted and defragmented")
	c.traffic.Add(filled)
	c.space.follow(filled)
}

// raiseNoSpace raises NOSPACE, unless an alarm is already raised. It returns the function that undoes this.
func (c *Cluster) raiseNoSpace(ctx context.Context) (lower func()) {
	leader := c.agreedLeader(ctx)
	if leader == nil || len(leader.glance(ctx).Alarms) > 0 {
		return func() {}
	}
	set := func(action pb.AlarmRequest_AlarmAction) {
		request := &pb.AlarmRequest{Action: action, MemberID: leader.glance(ctx).ID, Alarm: pb.AlarmType_NOSPACE}
		_, _ = pb.NewMaintenanceClient(c.client().ActiveConnection()).Alarm(ctx, request) // see disturbances
		_ = c.settle(ctx)
	}
	set(pb.AlarmRequest_ACTIVATE)
	return func() { set(pb.AlarmRequest_DEACTIVATE) }
}
