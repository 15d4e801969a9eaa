package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Expectation describes the changes that bucket Key must contain. It returns a check for the entries after the given
// key, or for all entries if the key is nil.
type Expectation func(after []byte) ChangeCheck

// ChangeCheck receives consecutive entries of bucket Key. Its errors describe a change that is wrong or missing.
type ChangeCheck interface {
	Next(k, v []byte) error
	// End is called after the last entry of a file that must have the changes up to the given main revision.
	End(revision int64) error
	// Complete reports whether there is a checksum for every change.
	Complete() bool
}

// Expect sets the source of the expectations for the current file. Each result of expect must hold for the states that
// were committed before that call. After Replace, Expect must be called again.
func (b *Backend) Expect(expect func() Expectation) { b.content().expect.Store(&expect) }

func (s *sharedTx) expectation() Expectation { return s.handle.content.expectation() }

// expectation returns the expectation for the committed states. It accepts everything if Expect was not called.
func (c *content) expectation() Expectation {
	if expect := c.expect.Load(); expect != nil {
		return (*expect)()
	}
	return func([]byte) ChangeCheck { return anyChanges{} }
}

type anyChanges struct{}

func (anyChanges) Next(_, _ []byte) error { return nil }
func (anyChanges) End(int64) error        { return nil }
func (anyChanges) Complete() bool         { return false }

// checkSizes limits the bytes in one piece of a fileCheck.
var checkSizes = pace.Sizes{First: 1 << 20, Busy: 2 << 20, Most: 8 << 20}

// fileCheck checks a whole file in pieces, each of which may use another transaction. It goes through bucket Key, where
// it checks some pages and then the changes in them, and ends with the small buckets. The caller must call close.
type fileCheck struct {
	pages     boltfile.LiveCheck
	pagesDone bool
	behind    bool   // the checked pages have changes that are not checked yet
	last      []byte // the key of the last checked change
	bytes     int64  // the size of the checked changes
	done      bool
}

func (c *fileCheck) close() { c.pages.Close() }

// piece checks about budget bytes. It records damage, and returns an error that matches ErrCorrupt.
func (c *fileCheck) piece(s *sharedTx, expected Expectation, budget int) error {
	err := s.guard(schema.Key, func() (err error) {
		if !c.behind && !c.pagesDone {
			if c.pagesDone, err = c.pages.Piece(s.buckets[schema.Key], s.file, budget/newPageBytes+1); err != nil {
				return err
			}
		}
		return c.checkChanges(s, expected(c.last), budget)
	})
	if err != nil || c.behind || !c.pagesDone {
		return err
	}
	err = s.checkSmall()
	c.done = err == nil
	return err
}

var errPieceFull = errors.New("the piece is full")

// checkChanges checks the next changes, up to the end of the checked pages.
func (c *fileCheck) checkChanges(s *sharedTx, check ChangeCheck, budget int) error {
	var start, end []byte
	if c.last != nil {
		start = append(bytes.Clone(c.last), 0)
	}
	if !c.pagesDone {
		end = c.pages.Next()
	}
	until := c.bytes + int64(budget)
	err := scanBolt(s.buckets[schema.Key], s.warmer(true), start, end, func(k, v []byte) error {
		if c.bytes > until {
			return errPieceFull
		}
		if err := check.Next(k, v); err != nil {
			return err
		}
		c.last = append(c.last[:0], k...)
		c.bytes += int64(PairBytes(len(k), len(v)))
		return nil
	})
	if c.behind = err == errPieceFull; c.behind {
		return nil
	}
	if err == nil && c.pagesDone {
		err = check.End(s.written.revision)
	}
	if err != nil {
		return boltfile.Corruptf("%v", err)
	}
	return nil
}

// CompleteCheck checks the file like Verify if OpenSealed has left out pages, and they have not been checked since. It
// does not pause for a defragmentation, because a request may be waiting.
func (b *Backend) CompleteCheck(ctx context.Context) error {
	if !b.unchecked.Load() {
		return nil
	}
	return b.verify(ctx, false)
}

// Verify checks all pages and all pairs of the file, at the pace of background work. If it finds damage, the error
// matches ErrCorrupt. Otherwise the backend forgets failed reads, and earlier damage to changes: the read may have been
// wrong and not the file, or a compaction may have deleted these changes.
//
// Verify pauses during a defragmentation, which checks the same changes and needs the same disk. It then continues in
// the new file.
func (b *Backend) Verify(ctx context.Context) error { return b.verify(ctx, !b.cfg.NoChecksums) }

func (b *Backend) verify(ctx context.Context, pauseForDefrag bool) error {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return err
	}
	defer done()
	started, checked := time.Now(), b.content()
	known := checked.damage.Load()
	job := b.cfg.Pace.Start(checkSizes)
	defer job.Close()
	var check fileCheck
	defer check.close()
	for {
		if pauseForDefrag {
			if err := b.defrag.awaitEnd(ctx); err != nil {
				return err
			}
		}
		if err := b.verifyPiece(&check, checked, job.Size()); err != nil {
			return fmt.Errorf("check %s: %w", b.cfg.Path, err)
		}
		if check.done {
			break
		}
		if err := job.Rest(ctx); err != nil {
			return err
		}
	}
	if known != nil && known.UpTo != everything {
		checked.damage.CompareAndSwap(known, nil)
		routine.Signal(b.damageChanged)
		if err := b.RecordDamage(ctx); err != nil {
			return err
		}
	}
	b.unchecked.Store(false)
	b.cfg.Logger.Info("checked the pages of the database", zap.Duration("took", time.Since(started)))
	return nil
}

func (b *Backend) verifyPiece(check *fileCheck, checked *content, budget int) error {
	shared, err := b.pin()
	if err != nil {
		return err
	}
	defer shared.unref()
	if shared.handle.content != checked {
		check.done = true // a file from another member was checked when it arrived
		return nil
	}
	return check.piece(shared, shared.expectation(), budget)
}
