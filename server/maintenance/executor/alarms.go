package executor

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// alarms reads the alarms that this member has applied, and changes them through the log.
type alarms struct {
	applied *quota.Alarms
	cluster *membership.Cluster
	log     commands
}

func newAlarms(of *Member) alarms {
	return alarms{applied: of.State.Alarms, cluster: of.State.Cluster, log: of.Log}
}

// raised reports whether a member has an alarm of the given type.
func (a alarms) raised(id uint64, kind pb.AlarmType) bool {
	return a.applied.Raised(quota.Alarm{Member: id, Type: kind})
}

func (a alarms) list() []*pb.AlarmMember { return AlarmMembers(a.applied) }

// raise raises an alarm of a member through the log, unless it is raised already.
func (a alarms) raise(ctx context.Context, id uint64, kind pb.AlarmType) error {
	if a.raised(id, kind) {
		return nil
	}
	return a.log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: kind,
	}})
}

// lower lowers alarms through the log.
func (a alarms) lower(ctx context.Context, list []quota.Alarm) error {
	for _, alarm := range list {
		err := a.log.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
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
func (a alarms) strayCorrupt() []quota.Alarm {
	var out []quota.Alarm
	for _, alarm := range a.applied.List(pb.AlarmType_CORRUPT) {
		if _, isMember := a.cluster.Member(alarm.Member); !isMember {
			out = append(out, alarm)
		}
	}
	return out
}

// text describes the raised alarms and their members. It returns "" if no alarm is raised.
func (a alarms) text() string {
	var members []*schedulepb.Figures
	for _, m := range a.cluster.Members() {
		members = append(members, &schedulepb.Figures{Member: m.ID, Name: m.Name})
	}
	return maintenance.AlarmsText(a.list(), members)
}

// AlarmMembers returns all raised alarms as API messages.
func AlarmMembers(raised *quota.Alarms) []*pb.AlarmMember {
	var out []*pb.AlarmMember
	for _, a := range raised.List(pb.AlarmType_NONE) {
		out = append(out, &pb.AlarmMember{MemberID: a.Member, Alarm: a.Type})
	}
	return out
}
