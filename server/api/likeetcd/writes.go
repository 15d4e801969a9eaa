package likeetcd

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
)

// Propose proposes a client's command. It returns errors for commands that were applied, in the cases in which etcd
// does.
func (e *Etcd) Propose(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	caller := placeOf(ctx)
	caller.proposing(req)
	start, overflowed := time.Now(), e.overflowed.Load()
	command := req
	if req.Txn != nil {
		command = &pb.InternalRaftRequest{Header: req.Header, Txn: unsortedTxn(req.Txn)}
	}
	value, err := e.proposeOnce(ctx, command)
	caller.applied(req, value)
	if txn, ok := value.(*pb.TxnResponse); ok {
		eachRange(req.Txn, txn, finishRange)
	}
	if err == nil && quota.Cost(req) > 0 && e.overflowed.Load() > overflowed && e.full() {
		// Concurrent writes have used up the room since this one was admitted. Admit raises the alarm.
		err = e.space.Admit(ctx, req)
	}
	if err := e.awaitApply(ctx, start); err != nil {
		return nil, err
	}
	return value, err
}

// full reports whether the database has reached its quota.
func (e *Etcd) full() bool {
	limit := e.self.Settings.Quota()
	return limit >= 0 && e.self.Backend.QuotaBytes() >= limit
}
