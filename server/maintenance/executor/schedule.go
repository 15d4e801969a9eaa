package executor

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// replicatedSchedule implements maintenance.Schedule. It reads the schedule from this member's state, and changes it through the log.
type replicatedSchedule struct {
	*schedule.State // as this member has applied it
	log             commands
	clock           func() time.Time
}

func (s replicatedSchedule) Propose(ctx context.Context, c *schedulepb.Command) (any, error) {
	return s.log.Propose(ctx, &pb.InternalRaftRequest{Maintenance: c})
}

// note records an event in the maintenance history.
func (s replicatedSchedule) note(ctx context.Context, e *schedulepb.Event) error {
	_, err := s.Propose(ctx, &schedulepb.Command{
		Time: s.clock().UnixNano(), Action: &schedulepb.Command_Note{Note: &schedulepb.Note{Event: e}},
	})
	return err
}
