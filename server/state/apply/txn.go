package apply

import (
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A transaction is applied in three steps. planTxn evaluates all comparisons, including those of nested transactions, against
// the state before the transaction. checkTxn validates the operations on the chosen path against the same state. Only then does
// runTxn execute them. An error in the first two steps has no effects. The third step fails only if the database is damaged.

// errHalfTxn is returned if runTxn fails.
var errHalfTxn = errors.New("a checked transaction failed")

// plan is the path that a transaction takes through its branches. It consists of the result of its comparisons, and the plans
// of the nested transactions in the chosen branch, in order.
type plan struct {
	succeeded bool
	compared  int // the number of comparisons that were evaluated
	nested    []*plan
}

// chosen returns the operations of the chosen branch.
func (p *plan) chosen(r *pb.TxnRequest) []*pb.RequestOp {
	if p.succeeded {
		return r.Success
	}
	return r.Failure
}

func planTxn(read ranger, r *pb.TxnRequest) (*plan, error) {
	succeeded, compared, err := holds(read, r.Compare)
	if err != nil {
		return nil, err
	}
	p := &plan{succeeded: succeeded, compared: compared}
	for _, op := range p.chosen(r) {
		nested := op.GetRequestTxn()
		if nested == nil {
			continue
		}
		child, err := planTxn(read, nested)
		if err != nil {
			return nil, err
		}
		p.nested = append(p.nested, child)
	}
	return p, nil
}

// checkTxn returns an error if an operation on the chosen path uses an unknown lease, keeps the value or lease of a key
// that does not exist, or reads a revision that is compacted or in the future.
func (m *Machine) checkTxn(read ranger, r *pb.TxnRequest, p *plan) error {
	nested := p.nested
	for _, op := range p.chosen(r) {
		var err error
		switch {
		case op.GetRequestRange() != nil:
			current, compacted := m.Store.AppliedRevision(), m.Store.AppliedCompactRevision()
			err = checkRevision(op.GetRequestRange().Revision, current, compacted)
		case op.GetRequestPut() != nil:
			_, err = m.checkPut(read, op.GetRequestPut())
		case op.GetRequestTxn() != nil:
			err = m.checkTxn(read, op.GetRequestTxn(), nested[0])
			nested = nested[1:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRevision returns an error if a range inside a transaction cannot read the revision rev. A negative revision counts as compacted.
// This is the same as in etcd. Outside of transactions, a negative revision means the current one.
func checkRevision(rev, current, compacted int64) error {
	switch {
	case rev == 0:
		return nil
	case rev > current:
		return mvcc.ErrFutureRevision
	case rev < compacted:
		return mvcc.ErrCompacted
	}
	return nil
}

// txn applies a transaction.
func (m *Machine) txn(batch *backend.Batch, r *pb.TxnRequest, answered bool) (any, error) {
	w, err := m.begin(batch)
	if err != nil {
		return nil, err
	}
	p, err := planTxn(w, r)
	var checks, run Work
	if err == nil {
		p.addWork(r, answered, &checks, &run)
		m.count(checks)
		err = m.checkTxn(w, r, p)
	}
	if err != nil {
		m.end(w)
		return nil, err
	}
	reads := readsOf(answered)
	resp, err := runTxn(w, r, p, reads)
	if err != nil {
		// checkTxn has accepted the operations, so this error means that the database is damaged. A part of the transaction
		// has already been executed.
		return nil, fmt.Errorf("%w: %w", errHalfTxn, err)
	}
	m.count(run.withPuts(w))
	m.end(w)
	return reads.result(m.Store, resp)
}

// runTxn executes the chosen path. Like in etcd, nested responses have an empty header. The parameter reads is nil if
// no call waits for the response. Ranges then have empty results.
func runTxn(w *mvcc.WriteTxn, r *pb.TxnRequest, p *plan, reads *lateReads) (*pb.TxnResponse, error) {
	ops, nested := p.chosen(r), p.nested
	resp, header := withHeader[pb.TxnResponse](0)
	resp.Header, resp.Succeeded, resp.Responses = header, p.succeeded, make([]*pb.ResponseOp, len(ops))
	responses := make([]pb.ResponseOp, len(ops))
	for i, op := range ops {
		out := &responses[i]
		switch {
		case op.GetRequestRange() != nil:
			result := &pb.ResponseOp_ResponseRange{}
			out.Response = result
			if err := reads.read(w, op.GetRequestRange(), func(found *pb.RangeResponse) { result.ResponseRange = found }); err != nil {
				return nil, err
			}
			if result.ResponseRange == nil { // the range is read later, or not at all
				result.ResponseRange = &pb.RangeResponse{}
			}
		case op.GetRequestPut() != nil:
			prev, err := previous(w, op.GetRequestPut())
			if err == nil {
				err = reads.flush(w)
			}
			if err != nil {
				return nil, err
			}
			out.Response = &pb.ResponseOp_ResponsePut{ResponsePut: putIn(w, op.GetRequestPut(), prev)}
		case op.GetRequestDeleteRange() != nil:
			deleted, err := deleteIn(w, op.GetRequestDeleteRange(), reads)
			if err != nil {
				return nil, err
			}
			out.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: deleted}
		case op.GetRequestTxn() != nil:
			child, err := runTxn(w, op.GetRequestTxn(), nested[0], reads)
			if err != nil {
				return nil, err
			}
			nested = nested[1:]
			out.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: child}
		}
		resp.Responses[i] = out
	}
	return resp, nil
}

// Pinned is a read transaction of the store. Rev returns its revision.
type Pinned interface {
	Reader
	Rev() int64
}

// CountedReadTxn is like ReadTxnWithin, and adds the ranges that it reads to work.
func CountedReadTxn(
	ctx context.Context, read Pinned, r *pb.TxnRequest, compacted, maxBytes int64, work *Work,
) (*pb.TxnResponse, error) {
	succeeded, compared, err := holds(reader{ctx, read}, r.Compare)
	if err != nil {
		return nil, err
	}
	work.Ranges += compared
	ops := (&plan{succeeded: succeeded}).chosen(r)
	for _, op := range ops {
		if err := checkRevision(op.GetRequestRange().Revision, read.Rev(), compacted); err != nil {
			return nil, err
		}
	}
	resp := &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: read.Rev()}, Succeeded: succeeded}
	within := Within(read, maxBytes)
	for _, op := range ops {
		work.Ranges++
		found, err := Range(ctx, within, op.GetRequestRange())
		if tooLarge := new(mvcc.TooLargeError); errors.As(err, &tooLarge) {
			return nil, tooLargeTogether(ctx, read, ops)
		}
		if err != nil {
			return nil, err
		}
		resp.Responses = append(resp.Responses,
			&pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: found}})
	}
	return resp, nil
}

// tooLargeTogether returns a *mvcc.TooLargeError with the estimated memory of all ranges of a transaction.
func tooLargeTogether(ctx context.Context, r Reader, ops []*pb.RequestOp) error {
	sum := int64(0)
	for _, op := range ops {
		bytes, err := guessBytes(ctx, r, op.GetRequestRange())
		if err != nil {
			return err
		}
		sum += bytes
	}
	return &mvcc.TooLargeError{Estimate: sum}
}
