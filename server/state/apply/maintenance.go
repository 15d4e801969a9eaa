package apply

import (
	"errors"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// CompactResult is the result of a compaction.
type CompactResult struct {
	*pb.CompactionResponse
	done <-chan struct{}
}

// Done returns a channel that is closed when this member has deleted the compacted revisions, and the deletion is durable.
func (c CompactResult) Done() <-chan struct{} { return c.done }

// compact sets the compacted revision. The store deletes the old revisions in the background. If the revision is
// already compacted, compact returns an error and also a result, with which the caller can wait for the deletion.
func (m *Machine) compact(batch *backend.Batch, r *pb.CompactionRequest) (any, error) {
	done, err := m.Store.Compact(batch, r.Revision)
	if err != nil && !errors.Is(err, mvcc.ErrCompacted) {
		return nil, err
	}
	return CompactResult{CompactionResponse: &pb.CompactionResponse{Header: &pb.ResponseHeader{}}, done: done}, err
}

// maintain applies a command to the maintenance schedule, which also contains the limits.
func (m *Machine) maintain(batch *backend.Batch, c *schedulepb.Command) (any, error) {
	value, err := m.Schedule.Apply(batch, c)
	if err == nil && (c.GetSetLimit() != nil || c.GetRepair() != nil) {
		m.Limits.Set(m.Schedule.Now().Limits)
	}
	if err == nil && c.GetBegin() != nil && m.TaskBegun != nil {
		m.TaskBegun(m.Schedule.Now().Open)
	}
	if err == nil && c.GetFinish() != nil && m.TaskEnded != nil {
		m.TaskEnded(c.GetFinish())
	}
	return value, err
}

// nameOf returns the name of a member for use in log lines, or "" if it is not in the cluster.
func (m *Machine) nameOf(id uint64) string {
	named, _ := m.Members.Member(id)
	return named.Name
}

// alarm raises, lowers or lists alarms.
func (m *Machine) alarm(batch *backend.Batch, r *pb.AlarmRequest) (any, error) {
	resp := &pb.AlarmResponse{Header: &pb.ResponseHeader{}}
	alarm := quota.Alarm{Member: r.MemberID, Type: r.Alarm}
	switch r.Action {
	case pb.AlarmRequest_GET:
		for _, raised := range m.Alarms.List(r.Alarm) {
			resp.Alarms = append(resp.Alarms, &pb.AlarmMember{MemberID: raised.Member, Alarm: raised.Type})
		}
		return resp, nil
	case pb.AlarmRequest_ACTIVATE:
		if alarm.Type == pb.AlarmType_NONE {
			return resp, nil
		}
		m.Alarms.Activate(batch, alarm)
		m.Logger.Warn("alarm raised", zap.Stringer("alarm", alarm.Type),
			zap.String("member-id", identity.Hex(alarm.Member)), zap.String("member-name", m.nameOf(alarm.Member)),
			zap.String("remedy", "see `upkeepctl maintenance status`"))
	case pb.AlarmRequest_DEACTIVATE:
		if !m.Alarms.Deactivate(batch, alarm) {
			return resp, nil
		}
		m.Logger.Info("alarm disarmed", zap.Stringer("alarm", alarm.Type),
			zap.String("member-id", identity.Hex(alarm.Member)), zap.String("member-name", m.nameOf(alarm.Member)))
	default:
		return nil, ErrUnknownCommand
	}
	resp.Alarms = []*pb.AlarmMember{{MemberID: alarm.Member, Alarm: alarm.Type}}
	return resp, nil
}
