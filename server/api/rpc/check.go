package rpc

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/server/state/apply"
)

// checkRange returns an error if a range request is invalid in itself, independently of the state of the store.
func checkRange(r *pb.RangeRequest) error {
	if len(r.GetKey()) == 0 {
		return apierror.ErrEmptyKey
	}
	if _, known := pb.RangeRequest_SortOrder_name[int32(r.SortOrder)]; !known {
		return apierror.ErrInvalidSortOption
	}
	if _, known := pb.RangeRequest_SortTarget_name[int32(r.SortTarget)]; !known {
		return apierror.ErrInvalidSortOption
	}
	return nil
}

func checkPut(r *pb.PutRequest) error {
	switch {
	case len(r.GetKey()) == 0:
		return apierror.ErrEmptyKey
	case r.IgnoreValue && len(r.Value) != 0:
		return apply.ErrValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return apply.ErrLeaseProvided
	}
	return nil
}

func checkDeleteRange(r *pb.DeleteRangeRequest) error {
	if len(r.GetKey()) == 0 {
		return apierror.ErrEmptyKey
	}
	return nil
}

// checkTxn returns an error if a transaction is too long, contains an invalid operation, or writes a key twice. It
// looks for duplicate keys only after it has checked all operations.
func checkTxn(r *pb.TxnRequest, maxOps int) error {
	if err := checkTxnOps(r, maxOps); err != nil {
		return err
	}
	if writesTwice(r.Success) || writesTwice(r.Failure) {
		return apierror.ErrDuplicateKey
	}
	return nil
}

// checkTxnOps checks a transaction and its nested transactions. maxOps limits the length of the transaction. For a nested transaction, the
// limit is lower: the lengths of the transactions around it are subtracted.
func checkTxnOps(r *pb.TxnRequest, maxOps int) error {
	longest := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if longest > maxOps {
		return apierror.ErrTooManyOps
	}
	for _, c := range r.GetCompare() {
		if len(c.GetKey()) == 0 {
			return apierror.ErrEmptyKey
		}
	}
	for _, ops := range [2][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if err := checkOp(op, maxOps-longest); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *pb.RequestOp, maxOps int) error {
	switch r := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		return checkRange(r.RequestRange)
	case *pb.RequestOp_RequestPut:
		return checkPut(r.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return checkDeleteRange(r.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return checkTxnOps(r.RequestTxn, maxOps)
	}
	// etcd returns this error for an empty operation.
	return apply.ErrKeyNotFound
}

// readOnly reports whether a transaction can be executed without the log, because both branches contain only ranges. A
// transaction with nested transactions always goes through the log.
func readOnly(r *pb.TxnRequest) bool {
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if _, ok := op.GetRequest().(*pb.RequestOp_RequestRange); !ok {
				return false
			}
		}
	}
	return true
}

// serializable reports whether a read-only transaction may read local state without waiting for the log. A client asks
// for this by making all its ranges serializable. Comparisons have no such option, so without a range they are
// linearizable. An empty transaction reads nothing.
func serializable(r *pb.TxnRequest) bool {
	if len(r.Success)+len(r.Failure) == 0 {
		return len(r.Compare) == 0
	}
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if !op.GetRequestRange().GetSerializable() {
				return false
			}
		}
	}
	return true
}
