package engine

import (
	"context"
	"slices"
	"strings"

	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// beginTraffic begins the facts of a test, for package diagnosis.
func (c *Cluster) beginTraffic() {
	processes := c.timeline.RealTime
	began := diagnosis.Fact{
		Kind: diagnosis.Began, LikeEtcd: c.settings.LikeEtcd || processes, RealTime: processes || c.settings.Speed > 0,
	}
	for number := 1; number <= c.settings.Members; number++ {
		began.Members = append(began.Members, nameOf(number))
	}
	c.traffic.Add(began)
	c.space.clear()
	c.expiryDue.Store(false)
}

// recordCall records the answer to a request.
func (o observer) recordCall(ctx context.Context, c *call, a faults.Access, f faults.Fault, applied bool, err error) {
	fact := diagnosis.Fact{
		Kind: diagnosis.Call, Client: c.from.name, OwnEndpoints: !c.from.isShared(), Member: o.member,
		Request: a.Request, Number: f.Number, Fault: f.Kind, Applied: applied,
	}
	if err == nil {
		err = ctx.Err() // the client no longer waits for the answer
	}
	if err != nil {
		fact.Error = grpcstatus.Convert(rpc.Status(err)).Message()
	}
	o.traffic.Add(fact)
	o.space.follow(fact)
}

// recordChanges records the keys that a successful request has changed. change has the fields that they share.
func (c *Cluster) recordChanges(change diagnosis.Fact, request, response any) {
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
			c.recordChanges(own, history.Operation(executed[i]), part.GetResponseTxn())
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
	c.traffic.Add(change)
}

// shownCauses is the maximum number of causes below a timeline.
const shownCauses = 3

// causesText returns the lines that follow the timeline, if the traffic shows a mistake of a client.
func (c *Cluster) causesText() string {
	var lines []string
	for _, cause := range c.traffic.Test().Causes() {
		if cause.Rule != diagnosis.GaveUp && len(lines) < shownCauses { // the timeline itself shows errors
			lines = append(lines, "\nPossible cause: "+cause.Text+". See "+cause.Recipe)
		}
	}
	return strings.Join(lines, "")
}
