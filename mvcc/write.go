package mvcc

import (
	"slices"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// A write changes only memory: the index, and the open batch of the backend. A crash loses both, but no acknowledged
// write, because the Raft log has it. The backend commits each batch together with the position of its last log entry.
// So a start builds the index from the changes in the file, and applies the later entries again, which gives each
// change the same revision as before. A read at a revision therefore has the same result before and after a crash.

// Change is one change of a transaction.
type Change struct {
	Type mvccpb.Event_EventType
	// KV has the form that watchers receive: complete for a put, and only key and mod revision for a deletion. It is
	// shared and must not be modified.
	KV *mvccpb.KeyValue
	// PrevLease is the lease that the key had before, or 0 if it had none. If a put does not change the lease,
	// PrevLease equals KV.Lease.
	PrevLease int64
}

// WriteTxn is one write transaction. Its changes share a main revision, and are numbered from 0 in the order of the
// calls. Readers see none of them before End. Changes cannot be undone, so make all checks before writing. Only the
// apply goroutine may use a WriteTxn.
type WriteTxn struct {
	store   *Store
	batch   *backend.Batch
	main    int64 // the revision of the transaction, if it changes anything
	changes []Change
}

// Writable returns ErrRevisionsUsedUp if no revision is left for another transaction. Stores with the same
// history return the same result.
func (s *Store) Writable() error {
	if s.AppliedRevision() >= revision.Last {
		return ErrRevisionsUsedUp
	}
	return nil
}

// Begin starts a transaction that writes into batch. End it before starting the next one. Several transactions may
// share a batch.
func (s *Store) Begin(batch *backend.Batch) *WriteTxn {
	clear(s.txn.changes) // drop references to changes that are shared with watchers
	if cap(s.txn.changes) > chunkKeys {
		s.txn.changes = nil // do not keep the memory of one large deletion forever
	}
	s.txn = WriteTxn{store: s, batch: batch, main: s.AppliedRevision() + 1, changes: s.txn.changes[:0]}
	return &s.txn
}

// Revision returns the revision that the store would have if the transaction ended now.
func (w *WriteTxn) Revision() int64 {
	if len(w.changes) == 0 {
		return w.main - 1
	}
	return w.main
}

// Range is like Store.Range with a context from Briefly, but also sees the changes of the transaction.
func (w *WriteTxn) Range(key, end []byte, opt RangeOptions) (*RangeResult, error) {
	current := w.Revision()
	rev, err := opt.revision(current, w.store.AppliedCompactRevision())
	if err != nil {
		return nil, err
	}
	return w.store.readAt(briefly, key, end, rev, current, opt)
}

// Put sets key to value, and attaches the key to the given lease, or to none if lease is 0. It does not retain key
// and value. It returns the lease that the key had before, and the revision of the change.
func (w *WriteTxn) Put(key, value []byte, lease int64) (prevLease, rev int64) {
	at := revision.Revision{Main: w.main, Sub: int64(len(w.changes))}
	kv := &mvccpb.KeyValue{Key: key, ModRevision: w.main, Value: value, Lease: lease}
	var size int
	_, _, prevLease = w.store.index.Put(key, at, lease, func(created, version int64) int {
		kv.CreateRevision, kv.Version = created, version
		size = kv.SizeVT()
		return backend.PairBytes(revision.Len, size)
	})
	buf := revision.AppendKey(make([]byte, 0, revision.Len+size), at, false)[:revision.Len+size]
	encoded := marshal(kv, buf[revision.Len:])
	w.store.sums.Add(checksums.Of(at, false, encoded))
	w.batch.Append(buf[:revision.Len:revision.Len], encoded)
	// Watchers may keep kv for a long time, and key and value may be parts of a large log entry. So let kv point into the encoded pair.
	kv.Key, kv.Value = nil, nil
	if err := kv.UnmarshalVTUnsafe(encoded); err != nil {
		panic("mvcc: decoding a pair: " + err.Error())
	}
	kv.Key, kv.Value = slices.Clip(kv.Key), slices.Clip(kv.Value) // an append must not overwrite the encoded pair
	w.changes = append(w.changes, Change{Type: mvccpb.Event_PUT, KV: kv, PrevLease: prevLease})
	return prevLease, w.main
}

// DeleteRange deletes the existing keys in a range, in ascending order. key and end select the range as in Store.Range.
// DeleteRange returns the number of deleted keys, and the revision of the transaction after the deletion.
func (w *WriteTxn) DeleteRange(key, end []byte) (deleted, rev int64) {
	before := len(w.changes)
	if len(end) == 0 {
		if f, ok := w.store.index.Get(key, w.main); ok {
			w.delete(f)
		}
		return int64(len(w.changes) - before), w.Revision()
	}
	buf := w.store.buffer()
	defer w.store.release(buf)
	for span := index.NewSpan(key, end); !span.Done(); {
		buf.found = w.store.index.Collect(buf.found[:0], &span, w.main, chunkKeys)
		w.changes = slices.Grow(w.changes, len(buf.found))
		for _, f := range buf.found {
			w.delete(f)
		}
	}
	return int64(len(w.changes) - before), w.Revision()
}

// delete deletes an existing key.
func (w *WriteTxn) delete(f index.Found) {
	at := revision.Revision{Main: w.main, Sub: int64(len(w.changes))}
	filed := mvccpb.KeyValue{Key: []byte(f.Key)}
	size := filed.SizeVT()
	prevLease, ok := w.store.index.Delete(f.Key, at, backend.PairBytes(revision.TombstoneLen, size))
	if !ok {
		panic("mvcc: a key disappeared while it was being deleted: " + f.Key)
	}
	buf := revision.AppendKey(make([]byte, 0, revision.TombstoneLen+size), at, true)[:revision.TombstoneLen+size]
	encoded := marshal(&filed, buf[revision.TombstoneLen:])
	w.store.sums.Add(checksums.Of(at, true, encoded))
	w.batch.Append(buf[:revision.TombstoneLen:revision.TombstoneLen], encoded)
	kv := &mvccpb.KeyValue{Key: filed.Key, ModRevision: w.main}
	w.changes = append(w.changes, Change{Type: mvccpb.Event_DELETE, KV: kv, PrevLease: prevLease})
}

// marshal encodes kv into buf, which must have exactly the right size. The encoding is canonical: fields are in order,
// and zero fields are left out. Hashes depend on this, because they cover the encoded bytes.
func marshal(kv *mvccpb.KeyValue, buf []byte) []byte {
	if _, err := kv.MarshalToSizedBufferVT(buf); err != nil {
		panic("mvcc: encoding a pair: " + err.Error())
	}
	return buf
}

// Changes returns all changes of the transaction, in order. The next Begin reuses the slice, but not the KVs.
func (w *WriteTxn) Changes() []Change { return w.changes }

// End makes the changes visible and returns the store's revision. A transaction without changes does not advance it.
func (w *WriteTxn) End() int64 {
	rev := w.Revision()
	w.store.setRevision(rev)
	w.store.checkpoints.unread.Add(int64(len(w.changes)))
	return rev
}
