package faults

import (
	"slices"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/history"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// Access describes a request or a watcher, for the rules.
type Access struct {
	From   Client
	Member string
	diagnosis.Request
	keys []string
	// deletes is set if the request may delete keys, and Waits if it may wait for other clients.
	deletes, Waits bool
	// Call is the value of the argument "only" that names this call. It is empty except for maintenance.
	Call string
}

// AccessOf describes a request. It returns false for requests that never suffer a fault, such as those about members
// and users.
func AccessOf(request any) (a Access, ok bool) {
	switch r := request.(type) {
	case *pb.TxnRequest:
		return accessOfTxn(r), true
	case *pb.RangeRequest:
		a.Op, a.Key, a.End, a.Revision = "get", r.Key, r.RangeEnd, r.Revision
	case *pb.PutRequest:
		a.Op, a.Key, a.Lease, a.Grows = "put", r.Key, r.Lease, true
	case *pb.DeleteRangeRequest:
		a.Op, a.Key, a.End, a.deletes = "delete", r.Key, r.RangeEnd, true
	case *pb.LeaseTimeToLiveRequest:
		a.Op = "ttl"
	case *pb.LeaseGrantRequest:
		a.Op, a.TTL, a.Grows = "grant", r.TTL, true
	case *pb.LeaseRevokeRequest:
		a.Op, a.Lease, a.deletes = "revoke", r.ID, true
	case *pb.CompactionRequest:
		a.Op, a.Call, a.Revision, a.Write = "compact", "compact", r.Revision, true
	case *pb.DefragmentRequest:
		a.Op, a.Call, a.Write = "defragment", "defragment", true
	case *pb.AlarmRequest:
		a.Op, a.Call, a.Write = "alarm", "alarm", r.Action != pb.AlarmRequest_GET
		if r.Action == pb.AlarmRequest_DEACTIVATE && r.Alarm == pb.AlarmType_NOSPACE {
			a.Op = "disarm"
		}
	case *pb.SnapshotRequest:
		a.Op, a.Call = "snapshot", "snapshot"
	case *v3lockpb.LockRequest:
		a.Op, a.Key, a.Lease, a.Grows, a.Waits = "lock", r.Name, r.Lease, true, true
	case *v3lockpb.UnlockRequest:
		a.Op, a.Key, a.deletes = "unlock", r.Key, true
	case *v3electionpb.LeaderRequest:
		a.Op, a.Key = "get", r.Name
	case *v3electionpb.CampaignRequest:
		a.Op, a.Key, a.Lease, a.Grows, a.Waits = "campaign", r.Name, r.Lease, true, true
	case *v3electionpb.ProclaimRequest:
		a.Op, a.Key, a.Grows = "proclaim", r.GetLeader().GetKey(), true
	case *v3electionpb.ResignRequest:
		a.Op, a.Key, a.deletes = "resign", r.GetLeader().GetKey(), true
	default:
		return a, false
	}
	a.keys, a.Write = []string{string(a.Key)}, a.Write || a.Grows || a.deletes
	return a, true
}

func accessOfTxn(r *pb.TxnRequest) (a Access) {
	a.Op, a.Conditional = "get", len(r.Compare) > 0
	for _, c := range r.Compare {
		a.keys = append(a.keys, string(c.Key))
	}
	for _, op := range slices.Concat(r.Success, r.Failure) {
		part, ok := AccessOf(history.Operation(op))
		if ok && !a.Write && (part.Write || a.Key == nil) {
			a.Op, a.Keys, a.Revision, a.Lease = part.Op, part.Keys, part.Revision, part.Lease
		}
		a.keys, a.Write = append(a.keys, part.keys...), a.Write || part.Write
		a.Grows, a.deletes = a.Grows || part.Grows, a.deletes || part.deletes
	}
	return a
}
