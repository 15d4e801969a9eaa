package likeetcd

import (
	"context"
	"slices"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// If a range has a sort target but no sort order, etcd sorts only the first limit + 1 pairs in key order. This file
// asks the store for these pairs, and sorts them afterwards.

// limitsFirst reports whether etcd applies the limit of a range before it sorts. With a filter, it reads all pairs.
func limitsFirst(r *pb.RangeRequest) bool {
	return r.GetLimit() > 0 && r.SortTarget != pb.RangeRequest_KEY && r.SortOrder == pb.RangeRequest_NONE &&
		r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision == 0
}

// unsorted returns the request for the pairs that etcd reads for r.
func unsorted(r *pb.RangeRequest) *pb.RangeRequest {
	if !limitsFirst(r) {
		return r
	}
	return &pb.RangeRequest{
		Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.Revision, Serializable: r.Serializable,
		CountOnly: r.CountOnly, KeysOnly: fromIndex(r), Limit: max(r.Limit, r.Limit+1), // the sum may overflow
	}
}

// unsortedTxn returns a copy of r with unsorted ranges.
func unsortedTxn(r *pb.TxnRequest) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: r.Compare, Success: unsortedOps(r.Success), Failure: unsortedOps(r.Failure)}
}

func unsortedOps(ops []*pb.RequestOp) []*pb.RequestOp {
	ops = slices.Clone(ops)
	for i, op := range ops {
		if r := op.GetRequestRange(); r != nil {
			ops[i] = &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: unsorted(r)}}
		} else if txn := op.GetRequestTxn(); txn != nil {
			ops[i] = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: unsortedTxn(txn)}}
		}
	}
	return ops
}

// sortLate turns the response to unsorted(r) into that to r.
func sortLate(r *pb.RangeRequest, response *pb.RangeResponse) {
	if response == nil || !limitsFirst(r) {
		return
	}
	slices.SortFunc(response.Kvs, mvcc.Order{By: mvcc.Field(r.SortTarget)}.Compare)
	if int64(len(response.Kvs)) > r.Limit {
		response.Kvs, response.More = response.Kvs[:r.Limit], true
	}
	if r.KeysOnly {
		for _, kv := range response.Kvs {
			kv.Value = nil
		}
	}
}

// Range answers a range as etcd does, with the result of read. It waits during a defragmentation, because the ranges
// of locks, elections and other interceptors do not pass Unary.
func (e *Etcd) Range(
	ctx context.Context, req *pb.RangeRequest, read func(*pb.RangeRequest) (*pb.RangeResponse, error),
) (*pb.RangeResponse, error) {
	if err := e.block.await(ctx); err != nil {
		return nil, err
	}
	response, err := read(unsorted(req))
	finishRange(req, response)
	return response, err
}

// ReadTxn answers a read-only transaction as etcd does, with the result of read.
func (e *Etcd) ReadTxn(
	req *pb.TxnRequest, read func(*pb.TxnRequest) (*pb.TxnResponse, error),
) (*pb.TxnResponse, error) {
	response, err := read(unsortedTxn(req))
	eachRange(req, response, finishRange)
	return response, err
}

// finishRange turns the response to unsorted(r) into the one that etcd sends for r.
func finishRange(r *pb.RangeRequest, response *pb.RangeResponse) {
	sortLate(r, response)
	if fromIndex(r) {
		omitLeases(response.GetKvs())
	}
}

// Unsorted returns the request that the store executes for r. e may be nil.
func (e *Etcd) Unsorted(r *pb.RangeRequest) *pb.RangeRequest {
	if e == nil {
		return r
	}
	return unsorted(r)
}
