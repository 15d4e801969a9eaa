package mvcc

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// changeSums owns the checksums of the changes in the database. It knows where they came from, and so what remains to
// be checked. Package backend/internal/trust has the rules for the file as a whole.
type changeSums struct {
	backend *backend.Backend
	off     bool // Config.NoChecksums
	// unchecked is set if the store was loaded from a checkpoint, and so without reading the older changes.
	unchecked atomic.Bool

	// adopt replaces these fields, while Store.gate is held exclusively.
	*checksums.Table
	// unlearned reads the changes whose checksums Verify has yet to compute. It is nil if the table had all.
	unlearned *historyReader
}

// newTable returns an empty table; see checksums.New.
func (c *changeSums) newTable(unknown, purged int64) *checksums.Table {
	if c.off {
		unknown = math.MaxInt64
	}
	return checksums.New(unknown, purged)
}

// resume returns the table with which to continue after a checkpoint at rev, and the value of loadedIndex.confirmed.
// stored is nil for a checkpoint of 0.7.0.
func (c *changeSums) resume(stored *checksums.Table, rev, purged int64) (_ *checksums.Table, confirmed int64) {
	switch {
	case stored == nil || c.off:
		return c.newTable(rev, purged), 0
	case stored.View().Unknown > 0:
		return stored, 0
	}
	return stored, rev
}

// refuse returns an error if checksums were computed from changes that may be damaged.
func (c *changeSums) refuse(view *backend.View, got *loadedIndex) error {
	if view.DamagedUpTo() > got.confirmed && !c.off {
		return fmt.Errorf("%w, and no checkpoint shows which changes are damaged (to use them as they are, remove %s)",
			c.backend.Damage(), c.backend.Path()+".seal")
	}
	return nil
}

// adopt starts to use the checksums of a database with the given newest revision and newest compaction.
func (c *changeSums) adopt(got *loadedIndex, newest, scheduled int64) {
	atStart := c.Table == nil
	c.Table, c.unlearned = got.sums, nil
	c.unchecked.Store(got.fromCheckpoint)
	known := c.View()
	if scheduled > known.Purged { // it is not known yet which changes this compaction keeps
		c.BeginCompaction(scheduled, deletionsIn(&index.Set{}, false))
	}
	if known.Unknown > 0 && !c.off {
		c.unlearned = newHistoryReader(0, known.Unknown)
	}
	large := atStart && c.backend.Sizes().File >= backend.LargeBytes // its seal does not cover the changes
	if large && got.confirmed < got.last {
		c.backend.SetTrusted(true)
	}
	c.expect(got.sums, newest)
}

// needsCheck reports whether all changes should be compared with their checksums after a start.
func (c *changeSums) needsCheck() bool {
	return !c.off && (c.unchecked.Load() || c.backend.Damage() != nil)
}

// expect lets the backend check its file against a table. The file has all changes up to revision loaded.
func (c *changeSums) expect(table *checksums.Table, loaded int64) {
	c.backend.Expect(func() backend.Expectation {
		start := table.Cursor()
		unknown := table.View().Unknown
		return func(after []byte) backend.ChangeCheck {
			check := &changeCheck{start, loaded, unknown}
			if rev, _, err := revision.ParseKey(after); err == nil {
				check.Seek(revision.Revision{Main: rev.Main, Sub: rev.Sub + 1})
			}
			return check
		}
	})
}

// changeCheck implements backend.ChangeCheck.
type changeCheck struct {
	checksums.Cursor
	loaded  int64
	unknown int64 // see checksums.View
}

func (c *changeCheck) Complete() bool { return c.unknown == 0 }

func (c *changeCheck) End(main int64) error { return c.Cursor.End(max(main, c.loaded)) }

func (c *changeCheck) Next(k, v []byte) error {
	if err := c.Cursor.Next(k, v); err != nil || c.unknown == 0 || len(v) == 0 {
		return err
	}
	// There may be no checksum, but a start must at least be able to read the change.
	r, err := parseRecord(k, v)
	if err != nil {
		return err
	}
	return r.decode(new(mvccpb.KeyValue))
}

// deletionsIn returns the changes that a compaction deletes: those in a set if listed is true, and otherwise the
// others.
func deletionsIn(set *index.Set, listed bool) checksums.Deletions {
	return func() func(revision.Revision) bool {
		var cursor index.Cursor
		return func(rev revision.Revision) bool { return set.Contains(rev, &cursor) == listed }
	}
}

// Unconfirmed reports whether the store has taken data from the file that neither a checksum nor a seal confirms. Only
// a comparison with other members can find damage that this data had before.
func (s *Store) Unconfirmed() bool { return s.backend.Unconfirmed() }

// CompleteCheck checks the parts of the database that Open has not read, like Verify. If damage is known, it checks all
// of the database, because the cause may be gone.
func (s *Store) CompleteCheck(ctx context.Context) error {
	if s.sums.needsCheck() {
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
		if done, err := s.learnChunk(&ahead, job.Size()); done || err != nil {
			return err
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
}

// learnChunk computes the missing checksums for about budget bytes of the history.
func (s *Store) learnChunk(ahead *backend.Prefetcher, budget int) (done bool, err error) {
	if err := s.beginRead(); err != nil {
		return false, err
	}
	defer s.gate.RUnlock()
	learned, done, err := s.sums.learn(ahead, budget)
	s.checkpoints.unread.Add(learned) // the checkpoint lacks these checksums
	return done, err
}

// learn does the work of learnChunk, and also returns the number of new checksums.
func (c *changeSums) learn(ahead *backend.Prefetcher, budget int) (learned int64, done bool, err error) {
	h := c.unlearned
	if h == nil || h.done {
		return 0, true, nil
	}
	h.ahead = ahead
	err = c.Learn(func(add func(checksums.Entry)) (bool, error) {
		view := c.backend.View()
		defer view.Close()
		err := h.chunk(view, (*backend.View).ScanValues, func(r record) error {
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
	return learned, h.done, err
}
