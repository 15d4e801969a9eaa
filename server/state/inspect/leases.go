package inspect

import (
	"context"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

const (
	usualLeaseKeys = 10
	mostLeaseKeys  = 1000
)

// Leases returns the leases, sorted by the time at which they expire.
func (m Inspector) Leases(_ context.Context, r *inspectpb.LeasesRequest) (*inspectpb.LeasesResponse, error) {
	most, err := limit("limit", r.Limit, usualRows, mostRows)
	if err != nil {
		return nil, err
	}
	keys, err := limit("key_limit", r.KeyLimit, usualLeaseKeys, mostLeaseKeys)
	if err != nil {
		return nil, err
	}
	resp := &inspectpb.LeasesResponse{Member: m.self(), Total: int64(m.Lessor.Len()), Leader: m.Node.Lead()}
	leader, _ := m.Cluster.Member(resp.Leader)
	resp.LeaderName = leader.Name
	for _, l := range m.Lessor.Standing(most, keys) {
		lease := &inspectpb.Lease{
			Id: l.ID, Granted: l.TTL, Remaining: l.Left.Milliseconds(), KeyCount: int64(l.KeyCount),
		}
		for _, key := range l.Keys {
			lease.Keys = append(lease.Keys, []byte(key))
		}
		resp.Leases = append(resp.Leases, lease)
	}
	return resp, nil
}
