package clientpath

import (
	"context"
	"slices"

	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/history"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
)

// recordCall records the answer to a request.
func (o Observer) recordCall(
	ctx context.Context, c *call, a faults.Access, f faults.Fault, applied bool, err error,
) diagnosis.Fact {
	fact := diagnosis.Fact{
		Kind: diagnosis.Call, Client: c.from.name, OwnEndpoints: !c.from.isShared(), Member: o.port.name,
		Request: a.Request, Number: f.Number, Fault: f.Kind, Applied: applied,
	}
	if err == nil {
		err = ctx.Err() // the client no longer waits for the answer
	}
	if err != nil {
		fact.Error = grpcstatus.Convert(apierror.Status(err)).Message()
	}
	o.path.Test.Traffic.Add(fact)
	return fact
}

// recordDefragging records that a client has asked the member for a defragmentation.
func (o Observer) recordDefragging() {
	fact := diagnosis.Fact{Kind: diagnosis.Defragging, Member: o.port.name}
	for _, p := range o.path.Ports() {
		if p.blocked() {
			fact.Members = append(fact.Members, p.name)
		}
	}
	o.path.Test.Traffic.Add(fact)
}

// recordRemoval records that a client has removed a member.
func (o Observer) recordRemoval(response *pb.MemberRemoveResponse) {
	fact := diagnosis.Fact{Kind: diagnosis.Removed}
	for _, m := range response.Members {
		fact.Members = append(fact.Members, m.Name)
	}
	o.path.Test.Traffic.Add(fact)
}

// wroteKeys reports whether a successful request was a put or a deletion whose condition, if any, was true.
func wroteKeys(a faults.Access, response any) bool {
	txn, isTxn := response.(*pb.TxnResponse)
	return (a.Op == "put" || a.Op == "delete") && (!isTxn || txn.Succeeded)
}

// recordChanges records the keys that a successful request has changed. change has the fields that they share.
func (o Observer) recordChanges(change diagnosis.Fact, request, response any) {
	if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok && change.Revision == 0 {
		change.Revision = r.GetHeader().GetRevision()
	}
	if txn, ok := request.(*pb.TxnRequest); ok {
		result, _ := response.(*pb.TxnResponse) // a very large response has another type, and is left out
		executed := txn.Failure
		if result.GetSucceeded() {
			executed = txn.Success
		}
		for i, part := range result.GetResponses() {
			if deleted := part.GetResponseDeleteRange(); deleted != nil && deleted.Deleted == 0 {
				continue
			}
			own, put := change, diagnosis.Keys{Key: executed[i].GetRequestPut().GetKey()}
			own.Conditional = change.Conditional || slices.ContainsFunc(txn.Compare, func(c *pb.Compare) bool {
				return put.Key == nil || put.Overlaps(diagnosis.Keys{Key: c.Key, End: c.RangeEnd})
			})
			o.recordChanges(own, history.Operation(executed[i]), part.GetResponseTxn())
		}
		return
	}
	a, _ := faults.AccessOf(request)
	change.Kind, change.Keys, change.Lease = diagnosis.Written, a.Keys, a.Lease
	switch a.Op {
	case "put":
	case "lock", "campaign":
		change.Key, change.Conditional = []byte(history.ContenderKey(a.Key, a.Lease)), true
	case "delete", "unlock", "resign":
		if r, ok := response.(*pb.DeleteRangeResponse); ok && r.Deleted == 0 {
			return
		}
		change.Kind = diagnosis.Deleted
	default:
		return
	}
	o.path.Test.Traffic.Add(change)
	o.path.Disturber.Answered(change, nil)
}
