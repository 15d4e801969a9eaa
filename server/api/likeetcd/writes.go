package likeetcd

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
)

// proposer returns errors for commands that were applied, in the cases in which etcd does.
type proposer struct {
	log       rpc.Proposer
	admission rpc.Admission
	etcd      *Etcd
}

func (p proposer) Propose(ctx context.Context, req *pb.InternalRaftRequest) (any, error) {
	caller := placeOf(ctx)
	caller.proposing(req)
	start, overflowed := time.Now(), p.etcd.overflowed.Load()
	command := req
	if req.Txn != nil {
		command = &pb.InternalRaftRequest{Header: req.Header, Txn: unsortedTxn(req.Txn)}
	}
	value, err := p.proposeOnce(ctx, command)
	caller.applied(req, value)
	if txn, ok := value.(*pb.TxnResponse); ok {
		eachRange(req.Txn, txn, sortLate)
		eachRange(req.Txn, txn, omitLeasesOf)
	}
	if err == nil && quota.Cost(req) > 0 && p.etcd.overflowed.Load() > overflowed && p.full() {
		// Concurrent writes have used up the room since this one was admitted. Admit raises the alarm.
		err = p.admission.Admit(ctx, req)
	}
	if err := p.etcd.awaitApply(ctx, start); err != nil {
		return nil, err
	}
	return value, err
}

// full reports whether the database has reached its quota.
func (p proposer) full() bool {
	limit := p.etcd.settings.Quota()
	return limit >= 0 && p.etcd.state.Backend.QuotaBytes() >= limit
}

// leases answers renewals with the revision of this member, even if it lags.
type leases struct {
	rpc.Leases
	etcd *Etcd
}

func (l leases) Renew(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
	rev := l.etcd.state.Store.Revision()
	response, err := l.Leases.Renew(ctx, id)
	if err == nil {
		response.Header.Revision = rev
	}
	return response, err
}
