package likeetcd

import (
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// learnerServes reports whether a learner of etcd serves a unary request.
func learnerServes(req any) bool {
	_, status := req.(*pb.StatusRequest)
	read, _ := req.(*pb.RangeRequest)
	return status || read.GetSerializable()
}

// healthyAfter is the time for which a member must have been reachable to count as connected.
const healthyAfter = 5 * time.Second

// CheckAdd refuses to add a learner unless the cluster could also take another voter. e may be nil.
func (e *Etcd) CheckAdd(learner bool) error {
	if e == nil || !learner || !e.self.Config.StrictReconfigCheck {
		return nil
	}
	voters := e.self.Cluster.ConfState().GetVoters()
	connected := 0
	for _, id := range voters {
		since := e.self.Transport.ActiveSince(id)
		if id == e.self.ID || (!since.IsZero() && time.Since(since) >= healthyAfter) {
			connected++
		}
	}
	if len(voters) > 1 && connected <= (len(voters)+1)/2 {
		return membership.ErrUnhealthy
	}
	return nil
}
