package replica

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
)

// StrayCorrupt returns the CORRUPT alarms of members that are not in the cluster. They may be lowered once all members
// are proven to have the same history.
func (s *State) StrayCorrupt() (stray []quota.Alarm) {
	for _, alarm := range s.Alarms.List(pb.AlarmType_CORRUPT) {
		if _, isMember := s.Cluster.Member(alarm.Member); !isMember {
			stray = append(stray, alarm)
		}
	}
	return stray
}
