package mvcc

import (
	"context"
	"sync/atomic"
)

// ReadTxn is a read transaction: all its reads see the same state of the store. It is safe for concurrent use.
type ReadTxn struct {
	store  *Store
	rev    int64
	closed atomic.Bool
}

// Read starts a read transaction at revision rev, or at the current revision if rev is 0 or less. Close it soon,
// because later compactions delete nothing while it is open.
func (s *Store) Read(rev int64) (*ReadTxn, error) {
	if err := s.beginRead(); err != nil {
		return nil, err
	}
	defer s.gate.RUnlock()
	rev, _, err := s.pin(RangeOptions{Rev: rev})
	if err != nil {
		return nil, err
	}
	return &ReadTxn{store: s, rev: rev}, nil
}

// Rev returns the pinned revision.
func (r *ReadTxn) Rev() int64 { return r.rev }

// Range is like Store.Range, but reads the pinned state. opt.Rev may name an earlier revision. Rev in the result
// is always the pinned revision.
func (r *ReadTxn) Range(ctx context.Context, key, end []byte, opt RangeOptions) (*RangeResult, error) {
	s := r.store
	if err := s.beginRead(); err != nil {
		return nil, err
	}
	defer s.gate.RUnlock()
	if opt.Rev > r.rev {
		return nil, ErrFutureRevision
	}
	rev := opt.Rev
	if rev <= 0 || rev == r.rev {
		rev = r.rev
		// A pin protects a revision from compactions, but not from Store.Replace. The new content may have been
		// compacted above this revision.
		if !s.pins.holds(rev) {
			return nil, ErrCompacted
		}
	} else {
		if err := s.pins.pin(rev); err != nil {
			return nil, err
		}
		defer s.pins.unpin(rev)
	}
	return s.readAt(ctx, key, end, rev, r.rev, opt)
}

// Close releases the pin. It may be called more than once.
func (r *ReadTxn) Close() {
	if r.closed.CompareAndSwap(false, true) {
		r.store.pins.unpin(r.rev)
	}
}
