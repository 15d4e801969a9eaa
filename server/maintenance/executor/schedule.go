package executor

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// ReplicatedSchedule implements maintenance.Schedule. It reads the schedule from this member's state, and changes it
// through the log.
type ReplicatedSchedule struct {
	*schedule.State // as this member has applied it
	self            *self.Self
}

func (s ReplicatedSchedule) Propose(ctx context.Context, c *schedulepb.Command) (any, error) {
	return s.self.Log.Propose(ctx, &pb.InternalRaftRequest{Maintenance: c})
}

// note records an event in the maintenance history.
func (s ReplicatedSchedule) note(ctx context.Context, e *schedulepb.Event) error {
	return s.self.Log.Note(ctx, s.self.Clock(), e)
}
