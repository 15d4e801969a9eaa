package apply

import (
	"errors"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// put applies a put that is not part of a transaction.
func (m *Machine) put(batch *backend.Batch, r *pb.PutRequest) (any, error) {
	w, err := m.begin(batch)
	if err != nil {
		return nil, err
	}
	prev, err := m.checkPut(w, r)
	if err != nil {
		m.count(Work{Ranges: oneIf(errors.Is(err, ErrKeyNotFound))})
		m.end(w)
		return nil, err
	}
	resp := putIn(w, r, prev)
	m.count(Work{Ranges: oneIf(needsPrevious(r))}.withPuts(w))
	m.end(w)
	return resp, nil
}

// checkPut returns an error if a put must be refused. Otherwise it returns the pair that the put replaces. The pair is
// nil if there is none, or if neither the put nor its response needs it.
func (m *Machine) checkPut(w ranger, r *pb.PutRequest) (*mvccpb.KeyValue, error) {
	switch {
	case r.Lease != 0 && !m.Lessor.Exists(r.Lease):
		return nil, lease.ErrNotFound
	case r.IgnoreValue && len(r.Value) > 0:
		return nil, ErrValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return nil, ErrLeaseProvided
	}
	prev, err := previous(w, r)
	if err == nil && prev == nil && (r.IgnoreValue || r.IgnoreLease) {
		err = ErrKeyNotFound
	}
	return prev, err
}

// previous returns the pair that a put replaces. It returns nil if there is none, or if neither the put nor its response needs it.
func previous(w ranger, r *pb.PutRequest) (*mvccpb.KeyValue, error) {
	if !needsPrevious(r) {
		return nil, nil
	}
	return get(w, r.Key)
}

// putIn executes a put, as part of the transaction w. checkPut must have accepted it. If the same transaction has
// deleted the key after that check, prev is nil. A put that keeps the current value or lease then stores an empty one.
// (etcd crashes on such a transaction.)
func putIn(w *mvcc.WriteTxn, r *pb.PutRequest, prev *mvccpb.KeyValue) *pb.PutResponse {
	value, leaseID := r.Value, r.Lease
	if r.IgnoreValue {
		value = prev.GetValue()
	}
	if r.IgnoreLease {
		leaseID = prev.GetLease()
	}
	_, rev := w.Put(r.Key, value, leaseID)
	resp, header := withHeader[pb.PutResponse](rev)
	resp.Header = header
	if r.PrevKv {
		resp.PrevKv = prev
	}
	return resp
}

// withHeader returns an empty response and a header for it, in one allocation instead of two.
func withHeader[Response any](rev int64) (*Response, *pb.ResponseHeader) {
	both := new(struct {
		resp   Response
		header pb.ResponseHeader
	})
	both.header.Revision = rev
	return &both.resp, &both.header
}

// deleteRange applies a delete that is not part of a transaction.
func (m *Machine) deleteRange(batch *backend.Batch, r *pb.DeleteRangeRequest, answered bool) (any, error) {
	w, err := m.begin(batch)
	if err != nil {
		return nil, err
	}
	reads := readsOf(answered)
	resp, err := deleteIn(w, r, reads)
	m.count(Work{Ranges: oneIf(r.PrevKv), Deletes: 1})
	m.end(w)
	if err != nil {
		return nil, err
	}
	return reads.result(m.Store, resp)
}

// deleteIn deletes a range, as part of the transaction w. If the response must contain the deleted pairs, they are read before the
// deletion. The parameter reads is nil if no call waits for the response.
func deleteIn(w *mvcc.WriteTxn, r *pb.DeleteRangeRequest, reads *lateReads) (*pb.DeleteRangeResponse, error) {
	resp, header := withHeader[pb.DeleteRangeResponse](0)
	resp.Header = header
	if r.PrevKv && reads != nil {
		err := reads.read(w, &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd}, func(found *pb.RangeResponse) { resp.PrevKvs = found.Kvs })
		if err != nil {
			return nil, err
		}
	}
	if err := reads.flush(w); err != nil {
		return nil, err
	}
	resp.Deleted, header.Revision = w.DeleteRange(r.Key, rangeEnd(r.RangeEnd))
	return resp, nil
}

// begin starts a transaction, which the caller must finish by calling end. It returns an error if the store has no revisions left.
func (m *Machine) begin(batch *backend.Batch) (*mvcc.WriteTxn, error) {
	if err := m.Store.Writable(); err != nil {
		return nil, err
	}
	return m.Store.Begin(batch), nil
}

// end finishes w. It detaches the changed keys from their previous leases, and attaches them to their new ones. Then it
// makes the revision readable, and notifies watchers.
func (m *Machine) end(w *mvcc.WriteTxn) {
	changes := w.Changes()
	for _, change := range changes {
		if change.PrevLease != 0 && change.PrevLease != change.KV.Lease {
			m.Lessor.Detach(string(change.KV.Key), change.PrevLease)
		}
		if change.KV.Lease != 0 && change.PrevLease != change.KV.Lease {
			m.Lessor.Attach(string(change.KV.Key), change.KV.Lease)
		}
	}
	if m.Limits.Active() {
		for _, change := range changes {
			m.Limits.Stored(change.KV, change.Type == mvccpb.Event_DELETE)
		}
	}
	rev := w.End()
	if len(changes) == 0 || m.again || !m.Hub.Watched() {
		return
	}
	events := make([]*mvccpb.Event, len(changes))
	for i, change := range changes {
		events[i] = &mvccpb.Event{Type: change.Type, Kv: change.KV}
	}
	m.Hub.Notify(rev, events)
}
