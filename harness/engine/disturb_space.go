package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/history"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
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
	status, _ := response.(*pb.StatusResponse)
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
func (d *disturber) fill() {
	filled := diagnosis.Fact{Kind: diagnosis.Filled, Members: namesOf(d.fleet.Running())}
	d.test.Timeline.Note(history.ByCluster, "every member is full until it is compacted and defragmented")
	d.test.Traffic.Add(filled)
	d.space.follow(filled)
}

// raiseNoSpace raises NOSPACE, unless an alarm is already raised. It returns the function that undoes this.
func (d *disturber) raiseNoSpace(ctx context.Context) (lower func()) {
	leader := d.fleet.AgreedLeader(ctx)
	if leader == nil || len(leader.Glance(ctx).Alarms) > 0 {
		return func() {}
	}
	_ = d.fleet.Operator().RaiseAlarm(ctx, leader, etcdpb.AlarmType_NOSPACE) // see disturbance
	return func() { _ = d.fleet.Operator().Disarm(ctx) }
}

// Answered implements clientpath.Disturber.
func (d *disturber) Answered(outcome diagnosis.Fact, response any) {
	d.space.follow(outcome)
	d.space.showIn(response, outcome.Member)
}
