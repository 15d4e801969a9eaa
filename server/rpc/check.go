package rpc

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/apply"
)

// checkRange returns an error if a range request is invalid in itself, independently of the state of the store.
func checkRange(r *pb.RangeRequest) error {
	if len(r.GetKey()) == 0 {
		return ErrEmptyKey
	}
	if _, known := pb.RangeRequest_SortOrder_name[int32(r.SortOrder)]; !known {
		return ErrInvalidSortOption
	}
	if _, known := pb.RangeRequest_SortTarget_name[int32(r.SortTarget)]; !known {
		return ErrInvalidSortOption
	}
	return nil
}

func checkPut(r *pb.PutRequest) error {
	switch {
	case len(r.GetKey()) == 0:
		return ErrEmptyKey
	case r.IgnoreValue && len(r.Value) != 0:
		return apply.ErrValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return apply.ErrLeaseProvided
	}
	return nil
}

func checkDeleteRange(r *pb.DeleteRangeRequest) error {
	if len(r.GetKey()) == 0 {
		return ErrEmptyKey
	}
	return nil
}

// checkTxn returns an error if a transaction is too long, contains an invalid operation, or writes a key twice. It
// looks for duplicate keys only after it has checked all operations.
func checkTxn(r *pb.TxnRequest, maxOps int) error {
	if err := checkTxnOps(r, maxOps); err != nil {
		return err
	}
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		if !mayWriteTwice(ops) {
			continue
		}
		if _, err := collectWrites(ops); err != nil {
			return err
		}
	}
	return nil
}

// mayWriteTwice reports whether ops may contain more than one write. Most transactions do not, so their keys need not be collected.
func mayWriteTwice(ops []*pb.RequestOp) bool {
	writes := 0
	for _, op := range ops {
		if op.GetRequestTxn() != nil {
			return true
		}
		if op.GetRequestRange() == nil {
			writes++
		}
	}
	return writes > 1
}

// checkTxnOps checks a transaction and its nested transactions. maxOps limits the length of the transaction. For a nested transaction, the
// limit is lower: the lengths of the transactions around it are subtracted.
func checkTxnOps(r *pb.TxnRequest, maxOps int) error {
	longest := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if longest > maxOps {
		return ErrTooManyOps
	}
	for _, c := range r.GetCompare() {
		if len(c.GetKey()) == 0 {
			return ErrEmptyKey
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

// writes contains the keys that one branch of a transaction writes, including nested transactions.
type writes struct {
	puts    map[string]struct{}
	deletes []span
}

// span is the range of keys that a delete selects. If end is empty, the range contains only one key.
type span struct{ begin, end []byte }

// covers reports whether s contains key. As in etcd, a span with the end "\x00" is empty here, although this end means
// "no upper bound" in a request.
func (s span) covers(key string) bool {
	if len(s.end) == 0 {
		return string(s.begin) == key
	}
	return string(s.begin) <= key && key < string(s.end)
}

// collectWrites returns the writes of ops. It returns an error if a key is put twice, or both put and deleted, because the
// result would depend on the order. Reads and repeated deletes are allowed.
//
// Only one branch of a nested transaction is executed. So both branches are compared with the other operations in ops, but
// not with each other. As in etcd, a delete in a nested transaction clashes with the puts in ops and in later nested
// transactions, but not with the puts in earlier nested transactions.
func collectWrites(ops []*pb.RequestOp) (writes, error) {
	var w writes
	for _, op := range ops {
		if d := op.GetRequestDeleteRange(); d != nil {
			w.deletes = append(w.deletes, span{d.Key, d.RangeEnd})
		}
	}
	// The order of the following two loops makes no difference, because both return the same error.
	for _, op := range ops {
		nested := op.GetRequestTxn()
		if nested == nil {
			continue
		}
		success, err := collectWrites(nested.Success)
		if err != nil {
			return w, err
		}
		failure, err := collectWrites(nested.Failure)
		if err != nil {
			return w, err
		}
		if w.clashes(success) || w.clashes(failure) {
			return w, ErrDuplicateKey
		}
		w.add(success)
		w.add(failure)
	}
	for _, op := range ops {
		put := op.GetRequestPut()
		if put == nil {
			continue
		}
		if w.touches(string(put.Key)) {
			return w, ErrDuplicateKey
		}
		w.put(string(put.Key))
	}
	return w, nil
}

// touches reports whether w puts or deletes key.
func (w *writes) touches(key string) bool {
	if _, put := w.puts[key]; put {
		return true
	}
	for _, d := range w.deletes {
		if d.covers(key) {
			return true
		}
	}
	return false
}

// clashes reports whether w puts or deletes a key that is also put in other.
func (w *writes) clashes(other writes) bool {
	for key := range other.puts {
		if w.touches(key) {
			return true
		}
	}
	return false
}

func (w *writes) add(other writes) {
	for key := range other.puts {
		w.put(key)
	}
	w.deletes = append(w.deletes, other.deletes...)
}

func (w *writes) put(key string) {
	if w.puts == nil {
		w.puts = make(map[string]struct{})
	}
	w.puts[key] = struct{}{}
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

// serializable reports whether a read-only transaction may read local state without waiting for the log. This is the case
// if all its ranges are serializable, or if it has none.
func serializable(r *pb.TxnRequest) bool {
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if !op.GetRequestRange().GetSerializable() {
				return false
			}
		}
	}
	return true
}
