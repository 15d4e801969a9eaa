package faults

import (
	"slices"

	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// Access describes a request or a watcher, for the rules.
type Access struct {
	From   Client
	Member string
	keys   []string
	Write  bool
	// Grows is set if NOSPACE refuses the request, deletes if it may delete keys, and Waits if it may wait for other
	// clients.
	Grows, deletes, Waits bool
	// Call is the value of the argument "only" that names this call. It is empty except for maintenance.
	Call string
}

// AccessOf describes a request. It returns false for requests that never suffer a fault, such as those about members
// and users.
func AccessOf(request any) (a Access, ok bool) {
	var key []byte
	switch r := request.(type) {
	case *pb.RangeRequest:
		return Access{keys: []string{string(r.Key)}}, true
	case *v3electionpb.LeaderRequest:
		return Access{keys: []string{string(r.Name)}}, true
	case *pb.LeaseTimeToLiveRequest:
		return Access{}, true
	case *pb.LeaseGrantRequest:
		return Access{Write: true, Grows: true}, true
	case *pb.LeaseRevokeRequest:
		return Access{Write: true, deletes: true}, true
	case *pb.CompactionRequest:
		return Access{Write: true, Call: "compact"}, true
	case *pb.DefragmentRequest:
		return Access{Write: true, Call: "defragment"}, true
	case *pb.AlarmRequest:
		return Access{Write: r.Action != pb.AlarmRequest_GET, Call: "alarm"}, true
	case *pb.SnapshotRequest:
		return Access{Call: "snapshot"}, true
	case *pb.TxnRequest:
		for _, c := range r.Compare {
			a.keys = append(a.keys, string(c.Key))
		}
		for _, op := range slices.Concat(r.Success, r.Failure) {
			part, _ := AccessOf(history.Operation(op))
			a.keys, a.Write = append(a.keys, part.keys...), a.Write || part.Write
			a.Grows, a.deletes = a.Grows || part.Grows, a.deletes || part.deletes
		}
		return a, true
	case *pb.PutRequest:
		key, a.Grows = r.Key, true
	case *pb.DeleteRangeRequest:
		key, a.deletes = r.Key, true
	case *v3lockpb.LockRequest:
		key, a.Grows, a.Waits = r.Name, true, true
	case *v3lockpb.UnlockRequest:
		key, a.deletes = r.Key, true
	case *v3electionpb.CampaignRequest:
		key, a.Grows, a.Waits = r.Name, true, true
	case *v3electionpb.ProclaimRequest:
		key, a.Grows = r.GetLeader().GetKey(), true
	case *v3electionpb.ResignRequest:
		key, a.deletes = r.GetLeader().GetKey(), true
	default:
		return a, false
	}
	a.keys, a.Write = []string{string(key)}, true
	return a, true
}
