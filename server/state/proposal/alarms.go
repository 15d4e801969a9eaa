package proposal

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
)

// RaiseAlarm raises an alarm on all members.
func (l Log) RaiseAlarm(ctx context.Context, alarm quota.Alarm) error {
	return l.changeAlarm(ctx, pb.AlarmRequest_ACTIVATE, alarm)
}

// LowerAlarms lowers alarms on all members, one after the other.
func (l Log) LowerAlarms(ctx context.Context, alarms []quota.Alarm) error {
	for _, alarm := range alarms {
		if err := l.changeAlarm(ctx, pb.AlarmRequest_DEACTIVATE, alarm); err != nil {
			return err
		}
	}
	return nil
}

func (l Log) changeAlarm(ctx context.Context, action pb.AlarmRequest_AlarmAction, alarm quota.Alarm) error {
	request := &pb.AlarmRequest{Action: action, MemberID: alarm.Member, Alarm: alarm.Type}
	return l.ProposeOwn(ctx, &pb.InternalRaftRequest{Alarm: request})
}
