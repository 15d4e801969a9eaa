package likeetcd

import (
	"context"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/apply"
)

// quotaCheck compares each command with the room in this member's file, whichever member has admitted it. The command
// is applied in any case.
type quotaCheck struct {
	raftnode.StateMachine
	etcd *Etcd
}

func (q quotaCheck) Apply(entry raftnode.Entry) []raftnode.Result {
	e := q.etcd
	before := e.self.Backend.QuotaBytes()
	results := q.StateMachine.Apply(entry)
	after := e.self.Backend.QuotaBytes()
	if overflows(e.self.Settings.Quota(), before, after, entry.Commands, results) {
		e.overflowed.Add(1)
		select {
		case <-e.overflows: // this one replaces it
		default:
		}
		e.overflows <- e.self.Alarms.Disarms()
	}
	return results
}

// overflows reports whether one of the commands that were just applied had no room. size and after are the sizes of the
// file before the first one and after the last one.
//
// etcd has one entry for each command, so the earlier commands of a batch count as stored. They count only up to the
// actual size afterward, because they may have used free pages.
func overflows(quotaBytes, size, after int64, commands []*pb.InternalRaftRequest, results []raftnode.Result) bool {
	limit := quota.Limit{MaxBytes: quotaBytes, Size: func() int64 { return size }}
	for i, command := range commands {
		if i >= len(results) || results[i].Err != nil {
			continue
		}
		if limit.Admit(command) != nil {
			return true
		}
		size = min(size+storedCost(command, results[i].Value), after)
	}
	return false
}

// storedCost is like quota.Cost, but counts only the branches of a transaction that were executed.
func storedCost(command *pb.InternalRaftRequest, response any) (sum int64) {
	if late, ok := response.(*apply.Late); ok {
		response = late.Value
	}
	txn, ok := response.(*pb.TxnResponse)
	if !ok {
		return quota.Cost(command)
	}
	for i, op := range executed(command.Txn, txn) {
		part := &pb.InternalRaftRequest{Put: op.GetRequestPut(), Txn: op.GetRequestTxn()}
		if part.Txn != nil {
			sum += storedCost(part, txn.Responses[i].GetResponseTxn())
		} else {
			sum += quota.Cost(part)
		}
	}
	return sum
}

// executed returns the branch of a transaction that has led to its response.
func executed(req *pb.TxnRequest, response *pb.TxnResponse) []*pb.RequestOp {
	if response.GetSucceeded() {
		return req.GetSuccess()
	}
	return req.GetFailure()
}

// RaiseAlarms raises NOSPACE for the commands that had no room, until ctx ends. A later disarm settles such a command.
func (e *Etcd) RaiseAlarms(ctx context.Context) {
	for disarms := range routine.Each(ctx, e.overflows) {
		e.space.RaiseForQuota(ctx, func() bool { return e.self.Alarms.Disarms() == disarms })
	}
}
