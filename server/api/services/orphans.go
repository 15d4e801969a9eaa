package services

import (
	"context"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// A restore to an older revision can leave orphans: keys that name a lease that does not exist. If this ID were granted
// again, a member would attach them to the new lease at its next start, and not before. So the revocation would delete
// them on some members only. DetachOrphans prevents this with ordinary puts, which all releases and etcd apply alike.

// detachBytes is the approximate size of a transaction that detaches orphans.
const detachBytes = 32 << 10

// DetachOrphans writes the orphans of a lease again, without the lease, before its ID is granted. It needs no
// linearizable read: keys become orphans only before a cluster starts, so a member that lags misses none.
func (l Leases) DetachOrphans(ctx context.Context, id int64) error {
	for keys := l.Self.Lessor.Orphans(id); len(keys) > 0; {
		txn, used, err := l.nextDetachment(ctx, id, keys)
		if err != nil || l.Self.Lessor.Exists(id) { // if the lease exists, the keys may belong to it
			return err
		}
		if len(txn.Success) == 0 {
			keys = keys[used:]
			continue
		}
		// The transaction fails if one of the keys has changed, so the next round reads the same keys again.
		if err := l.Self.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{Txn: txn}); err != nil {
			return err
		}
	}
	return nil
}

// nextDetachment returns a transaction that detaches those of the first keys that still name the lease, and the number
// of keys that it has examined.
func (l Leases) nextDetachment(ctx context.Context, id int64, keys []string) (txn *pb.TxnRequest, used int, err error) {
	txn = &pb.TxnRequest{}
	for size := 0; used < len(keys) && size < detachBytes; used++ {
		found, err := l.Self.Store.Range(ctx, []byte(keys[used]), nil, mvcc.RangeOptions{KeysOnly: true})
		if err != nil {
			return nil, 0, err
		}
		if len(found.KVs) == 1 && found.KVs[0].Lease == id {
			compare, put := detachment(found.KVs[0])
			txn.Compare, txn.Success = append(txn.Compare, compare), append(txn.Success, put)
			size += compare.SizeVT() + put.SizeVT()
		}
	}
	return txn, used, nil
}

// detachment returns the condition that a pair is unchanged, and a put that keeps its value and removes its lease.
func detachment(kv *mvccpb.KeyValue) (*pb.Compare, *pb.RequestOp) {
	unchanged := &pb.Compare{
		Key: kv.Key, Target: pb.Compare_MOD, Result: pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: kv.ModRevision},
	}
	put := &pb.PutRequest{Key: kv.Key, IgnoreValue: true}
	return unchanged, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}
