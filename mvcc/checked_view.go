package mvcc

import (
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// checkedView is a view of the database with the checksums of its changes. Whatever leaves the store is read through
// one. Its errors about damage match ErrCorrupt, and are reported to the backend.
type checkedView struct {
	*backend.View
	sums checksums.Cursor
	rev  int64 // the view has all changes up to this revision
}

// view returns a view of the present state. The caller must close it.
func (s *Store) view() checkedView {
	rev := s.Revision() // the order of these three steps matters; see checksums.View
	view := s.backend.View()
	return checkedView{view, s.sums.Cursor(), rev}
}

// damaged reports damage to the backend, and returns the error for it. A closed backend finds nothing, which only looks
// like damage.
func (v *checkedView) damaged(reason error) error {
	if v.Err() != nil {
		return ErrClosed
	}
	if !errors.Is(reason, ErrCorrupt) {
		reason = fmt.Errorf("%w: %w", ErrCorrupt, reason)
	}
	v.ReportDamage(reason)
	return reason
}

// checkPair checks the encoded pair that was read for f. Only the reader's error names the key, because the status
// shows the reported damage to users who may not read this key.
func (v *checkedView) checkPair(f *index.Found, raw []byte) error {
	err := v.sums.Check(f.Rev, false, raw)
	if len(raw) == 0 {
		err = fmt.Errorf("revision %v is in the index but not in the database", f.Rev)
	}
	if err != nil {
		return fmt.Errorf("%w (key %q)", v.damaged(err), f.Key)
	}
	return nil
}

// chunk is like h.chunk for whole values, but checks each record before fn gets it, and that none is missing. If
// tolerant is set, a wrong or missing change is only reported, and the chunk continues.
func (v *checkedView) chunk(h *historyReader, tolerant bool, fn func(record) error) error {
	from, _, _ := revision.ParseKey(h.next)
	v.sums.Seek(from)
	var found error
	err := h.chunk(v.View, (*backend.View).ScanValues, func(r record) error {
		if found == nil {
			found = v.sums.Next(r.k, r.v)
			r.crc = v.sums.CRC()
		}
		if found != nil && !tolerant {
			return errStop
		}
		return fn(r)
	})
	if found == nil && h.done {
		found = v.sums.End(min(h.lastRev, v.rev))
	}
	if found != nil {
		if found = v.damaged(found); !tolerant {
			return found
		}
	}
	if errors.Is(err, backend.ErrCorrupt) {
		return v.damaged(err)
	}
	return err
}
