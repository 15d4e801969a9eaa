package maintainer

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/schedule"
)

// replicatedSchedule implements maintenance.Schedule. It reads the schedule from this member's state, and changes it through the log.
type replicatedSchedule struct {
	*schedule.State // as this member has applied it
	log             commands
}

func (s replicatedSchedule) Propose(ctx context.Context, c *schedulepb.Command) (any, error) {
	return s.log.Propose(ctx, &pb.InternalRaftRequest{Maintenance: c})
}

func (h *host) schedule() replicatedSchedule { return replicatedSchedule{h.State.Schedule, h.Log} }

// note records an event in the maintenance history.
func (h *host) note(ctx context.Context, e *schedulepb.Event) error {
	_, err := h.schedule().Propose(ctx, &schedulepb.Command{
		Time: h.Now().UnixNano(), Action: &schedulepb.Command_Note{Note: &schedulepb.Note{Event: e}},
	})
	return err
}
