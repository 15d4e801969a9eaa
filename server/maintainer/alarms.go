package maintainer

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// raised reports whether a member has an alarm of the given type.
func (h *host) raised(member uint64, kind pb.AlarmType) bool {
	return h.State.Alarms.Raised(quota.Alarm{Member: member, Type: kind})
}

func (h *host) Alarms() []*pb.AlarmMember { return AlarmMembers(h.State.Alarms) }

// lowerAlarms lowers alarms through the log.
func (h *host) lowerAlarms(ctx context.Context, alarms []quota.Alarm) error {
	for _, alarm := range alarms {
		err := h.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
			Action: pb.AlarmRequest_DEACTIVATE, MemberID: alarm.Member, Alarm: alarm.Type,
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

// strayCorrupt returns the CORRUPT alarms of members that are not in the cluster. They may be lowered once all members are proven to have
// the same history.
func (h *host) strayCorrupt() []quota.Alarm {
	var out []quota.Alarm
	for _, alarm := range h.State.Alarms.List(pb.AlarmType_CORRUPT) {
		if _, member := h.State.Cluster.Member(alarm.Member); !member {
			out = append(out, alarm)
		}
	}
	return out
}

// alarmsText describes the raised alarms and their members. It returns "" if no alarm is raised.
func (h *host) alarmsText() string {
	var members []*schedulepb.Figures
	for _, m := range h.State.Cluster.Members() {
		members = append(members, &schedulepb.Figures{Member: m.ID, Name: m.Name})
	}
	return maintenance.AlarmsText(h.Alarms(), members)
}

// AlarmMembers returns all raised alarms as API messages.
func AlarmMembers(raised *quota.Alarms) []*pb.AlarmMember {
	var out []*pb.AlarmMember
	for _, a := range raised.List(pb.AlarmType_NONE) {
		out = append(out, &pb.AlarmMember{MemberID: a.Member, Alarm: a.Type})
	}
	return out
}
