package compat

import (
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// generator creates random requests. It uses only a few keys, so that requests affect each other. The revisions are
// close to the current or the compacted revision. Some requests are invalid on purpose.
type generator struct {
	*rand.Rand
	rev     int64 // newest revision seen
	leases  []int64
	members int
	burst   int  // number of the next requests that will all be about locks and elections
	calls   int  // number of calls so far that may have to wait
	orderly bool // uses only valid enum values, because etcd does not survive a downgrade with invalid ones in its log
}

const keyCount = 12

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) key() []byte {
	switch {
	case g.oneIn(60):
		return nil
	case g.oneIn(30):
		return []byte{0}
	case g.oneIn(30): // a key in the queue of a lock or an election
		return fmt.Appendf(nil, "%s%d/%x", []string{"lock", "office"}[g.IntN(2)], g.IntN(2), 1000+g.IntN(6))
	}
	return fmt.Appendf(nil, "k%02d", g.IntN(keyCount))
}

func (g *generator) end() []byte {
	switch g.IntN(6) {
	case 0:
		return []byte{0}
	case 1:
		return g.key()
	case 2:
		return []byte("k1")
	}
	return nil
}

// revision returns 0 in two of three cases. Otherwise it returns a random number between -1 and the revision after the
// current one.
func (g *generator) revision() int64 {
	if g.oneIn(3) {
		return g.Int64N(g.rev+3) - 1
	}
	return 0
}

// missingLease is never granted, so a Lock or Campaign with this ID fails instead of waiting.
const missingLease = 4711

func (g *generator) lease() int64 {
	switch {
	case g.oneIn(40):
		return missingLease
	case len(g.leases) > 0 && g.oneIn(4):
		return g.leases[g.IntN(len(g.leases))]
	}
	return 0
}

func (g *generator) value() []byte {
	if g.oneIn(10) {
		return nil
	}
	return fmt.Appendf(nil, "v%d", g.IntN(5))
}

func (g *generator) request() proto.Message {
	switch n := g.IntN(100); {
	case n < 30:
		return g.put()
	case n < 55:
		return g.ranged()
	case n < 65:
		return g.deleted()
	case n < 88:
		return g.txn(2)
	case n < 91:
		// Never compact at revision 0. etcd accepts this if the store was never compacted. HashKV at revision 0 then
		// returns the hash of an empty history, although revision 0 should mean the newest revision.
		return &pb.CompactionRequest{Revision: max(1, g.Int64N(g.rev+3)-1), Physical: g.oneIn(2)}
	case n < 94:
		return &pb.HashKVRequest{Revision: g.revision()}
	case n < 96:
		return &pb.LeaseGrantRequest{ID: 1000 + int64(g.IntN(6)), TTL: 3600}
	case n < 98:
		return &pb.LeaseRevokeRequest{ID: 1000 + int64(g.IntN(6))}
	default:
		return &pb.LeaseTimeToLiveRequest{ID: 1000 + int64(g.IntN(6)), Keys: g.oneIn(2)}
	}
}

func (g *generator) put() *pb.PutRequest {
	return &pb.PutRequest{
		Key: g.key(), Value: g.value(), Lease: g.lease(), PrevKv: g.oneIn(4), IgnoreValue: g.oneIn(15), IgnoreLease: g.oneIn(15),
	}
}

func (g *generator) deleted() *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: g.key(), RangeEnd: g.end(), PrevKv: g.oneIn(3)}
}

func (g *generator) ranged() *pb.RangeRequest {
	r := &pb.RangeRequest{
		Key: g.key(), RangeEnd: g.end(), Revision: g.revision(), Serializable: g.oneIn(2),
		KeysOnly: g.oneIn(6), CountOnly: g.oneIn(8),
	}
	if g.oneIn(3) {
		r.Limit = int64(g.IntN(5))
	}
	if g.oneIn(4) {
		// Sort only by key, which is unique. Several keys can have the same version or value, for example, and each
		// server may return such keys in a different order.
		r.SortOrder = pb.RangeRequest_SortOrder(g.IntN(3))
		if !g.orderly && g.oneIn(20) {
			r.SortOrder = 7
		}
	}
	if g.oneIn(8) {
		r.MinModRevision = g.revision()
		r.MaxModRevision = g.revision()
		r.MinCreateRevision = g.revision()
		r.MaxCreateRevision = g.revision()
	}
	return r
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	for range g.IntN(4) {
		r.Success = append(r.Success, g.op(depth))
	}
	for range g.IntN(3) {
		r.Failure = append(r.Failure, g.op(depth))
	}
	return r
}

func (g *generator) op(depth int) *pb.RequestOp {
	switch n := g.IntN(10); {
	case n < 4:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.put()}}
	case n < 7:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.ranged()}}
	case n < 9 || depth == 0:
		// Ranges to the end of all keys are excluded. etcd accepts a transaction that deletes such a range and also
		// puts a key in it. It then crashes if the put keeps the old value or lease, or if the store is compacted at
		// the revision of the transaction.
		r := g.deleted()
		if len(r.RangeEnd) == 1 {
			r.RangeEnd = nil
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	default:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth - 1)}}
	}
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{
		Key: g.key(), Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5)),
	}
	if g.oneIn(4) {
		c.RangeEnd = g.end()
	}
	union := c.Target
	if g.oneIn(20) {
		union = pb.Compare_CompareTarget(g.IntN(5)) // usually invalid, because it does not match the target
	}
	switch union {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: int64(g.IntN(3))}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: g.revision()}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: g.revision()}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: g.value()}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: g.lease()}
	}
	return c
}
