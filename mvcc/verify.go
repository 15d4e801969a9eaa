package mvcc

import (
	"context"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
)

// Trusted reports whether the store has taken data from the file that neither a checksum nor a seal confirms. Only a
// comparison with other members can find damage that this data had before.
func (s *Store) Trusted() bool { return s.backend.Trusted() }

// CompleteCheck checks the parts of the database that Open has not read, like Verify. If damage is known, it checks all
// of the database, because the cause may be gone.
func (s *Store) CompleteCheck(ctx context.Context) error {
	if (s.checkpoints.used.Load() || s.backend.Damage() != nil) && !s.cfg.NoChecksums {
		return s.Verify(ctx)
	}
	return s.backend.CompleteCheck(ctx)
}

// Verify checks the whole database, at the pace of background work; see backend.Verify. If the store was opened from a
// checkpoint without checksums, Verify then learns them from the file. Only one call may run at a time.
func (s *Store) Verify(ctx context.Context) error {
	if err := s.backend.Verify(ctx); err != nil {
		return err
	}
	job := s.cfg.Pace.Start(hashSizes)
	defer job.Close()
	var ahead backend.Prefetcher
	defer ahead.Close()
	for {
		if done, err := s.learnPiece(&ahead, job.Size()); done || err != nil {
			return err
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

// learnPiece computes the missing checksums for about budget bytes of the history.
func (s *Store) learnPiece(ahead *backend.Prefetcher, budget int) (done bool, err error) {
	if err := s.beginRead(); err != nil {
		return false, err
	}
	defer s.gate.RUnlock()
	h := s.unlearned
	if h == nil || h.done {
		return true, nil
	}
	h.ahead = ahead
	learned := int64(0)
	err = s.sums.Learn(func(add func(checksums.Entry)) (bool, error) {
		view := s.backend.View()
		defer view.Close()
		err := h.piece(view, (*backend.View).ScanValues, func(r record) error {
			if budget <= 0 {
				return errStop
			}
			budget -= len(r.v) + keyOverhead
			if !r.isBump() {
				add(checksums.Of(r.rev, r.deletion, r.v))
				learned++
			}
			return nil
		})
		return h.done, err
	})
	s.checkpoints.unread.Add(learned) // the checkpoint lacks these checksums
	return h.done, err
}
