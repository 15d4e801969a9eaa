package likeetcd

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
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

// members adds a learner only if the cluster could also take another voter.
type members struct {
	rpc.Cluster
	etcd *Etcd
}

func (m members) Add(ctx context.Context, peerURLs []string, learner bool) (*pb.Member, []*pb.Member, error) {
	self := &m.etcd.member
	voters, connected := m.etcd.state.Cluster.ConfState().GetVoters(), 0
	for _, id := range voters {
		if since := self.ActiveSince(id); id == self.ID || !since.IsZero() && time.Since(since) >= healthyAfter {
			connected++
		}
	}
	if learner && self.Config.StrictReconfigCheck && len(voters) > 1 && connected <= (len(voters)+1)/2 {
		return nil, nil, membership.ErrUnhealthy
	}
	return m.Cluster.Add(ctx, peerURLs, learner)
}
