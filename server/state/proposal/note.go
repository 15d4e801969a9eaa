package proposal

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Note records an event in the maintenance history.
func (l Log) Note(ctx context.Context, at time.Time, e *schedulepb.Event) error {
	note := &schedulepb.Command_Note{Note: &schedulepb.Note{Event: e}}
	command := &schedulepb.Command{Time: at.UnixNano(), Action: note}
	_, err := l.Propose(ctx, &pb.InternalRaftRequest{Maintenance: command})
	return err
}
