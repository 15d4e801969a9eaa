package backend

import (
	"context"
	"math"
	"sync"

	"github.com/upkeep-kv/upkeep/backend/pace"
)

// checkLagBytes is how far the check of a snapshot stays behind its reader.
//
// A check before the read would miss damage that occurs in between. A check after the read of a large file would leave
// the receiver without data for minutes, and read everything from the disk a second time.
const checkLagBytes = LargeBytes

// snapshotCheck checks the state in a snapshot while the snapshot is read.
type snapshotCheck struct {
	expected Expectation // nil if the snapshot is not checked

	mu sync.Mutex // the stream and the move to a copy both advance the check
	fileCheck
}

// readChecked reads a part of the snapshot, and lets the check follow. It returns the last part only after the check is
// complete, so no receiver gets all of a damaged snapshot.
func (s *Snapshot) readChecked(ctx context.Context, job *pace.Job, p []byte, offset int64) error {
	if err := s.readAt(p, offset); err != nil || s.check.expected == nil {
		return err
	}
	end := offset + int64(len(p))
	goal := end - checkLagBytes
	if end == s.size {
		goal = math.MaxInt64
	}
	for {
		if reached, err := s.checkPiece(goal, max(len(p), checkSizes.Busy)); reached || err != nil {
			return err
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

// checkPiece advances the check, unless it has covered goal bytes, and reports whether it has done so afterwards.
func (s *Snapshot) checkPiece(goal int64, budget int) (reached bool, err error) {
	s.source.RLock()
	defer s.source.RUnlock()
	c := &s.check
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.done || c.bytes >= goal:
		return true, nil
	case s.source.shared == nil:
		return false, ErrClosed
	}
	err = c.piece(s.source.shared, c.expected, budget)
	return c.done || c.bytes >= goal, err
}
