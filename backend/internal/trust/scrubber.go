package trust

import (
	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// ChunkSizes limits the bytes in one chunk of a Scrubber.
var ChunkSizes = pace.Sizes{First: 1 << 20, Busy: 2 << 20, Most: 8 << 20}

// Scrubber checks a whole file in chunks, each of which may use another transaction. It goes through bucket Key, where
// it checks some pages and then the changes in them, and ends with the small buckets. The caller must call Close.
type Scrubber struct {
	expected Expectation // if it is nil, each chunk asks the State of its source
	known    *damage     // at the start

	pages     boltfile.LiveCheck
	pagesDone bool
	changes   dbfile.Cursor
	behind    bool // the checked pages have changes that are not checked yet
	bytes     int64
	done      bool
}

// Scrub begins a check of all pages and all pairs. If it finds no damage, call Acquit.
func (s *State) Scrub() *Scrubber { return &Scrubber{known: s.damage.Load()} }

// Acquit records that a check from Scrub has found no damage. It reports whether this ends an earlier finding.
func (s *State) Acquit(c *Scrubber) bool {
	s.pagesUnchecked.Store(false)
	if c.known == nil || c.known.UpTo == everything {
		return false
	}
	s.damage.CompareAndSwap(c.known, nil)
	s.Announce()
	return true
}

// ScrubForCopy begins the check of a file whose pairs are being copied. The copy takes over no pages. So a damaged page
// matters only if it alters or hides a change, which the checksums show. The pages are checked only if some checksums
// are missing.
func (s *State) ScrubForCopy() *Scrubber {
	return &Scrubber{pagesDone: s.expectation()(nil).Complete(), done: !s.checksums}
}

// ScrubForSnapshot begins the check of a state that is already committed. All chunks must use this state. They
// follow a read of the file, which has loaded its pages.
func (s *State) ScrubForSnapshot() *Scrubber {
	return &Scrubber{expected: s.expectation(), pages: boltfile.LiveCheck{InPlace: true}, done: !s.checksums}
}

// NoScrub returns a check that has nothing to do.
func NoScrub() *Scrubber { return &Scrubber{done: true} }

// Done reports whether the check is complete, and has found no damage.
func (c *Scrubber) Done() bool { return c.done }

// Last returns the key of the last checked change.
func (c *Scrubber) Last() []byte { return c.changes.Last() }

// Bytes returns the space that the checked changes take in their pages.
func (c *Scrubber) Bytes() int64 { return c.bytes }

// Close ends the reading ahead.
func (c *Scrubber) Close() {
	c.pages.Close()
	c.changes.Close()
}

// Chunk checks about budget bytes. It records damage, and returns an error that matches ErrCorrupt. The next chunk then
// begins at the same damage.
func (c *Scrubber) Chunk(s *Source, budget int) error {
	expected := c.expected
	if expected == nil {
		expected = s.State.expectation()
	}
	err := s.Guard(schema.Key, func() (err error) {
		if !c.behind && !c.pagesDone {
			if c.pagesDone, err = c.pages.Chunk(s.Revisions, s.File, budget/dbfile.NewPageBytes+1); err != nil {
				return err
			}
		}
		if err := c.checkChanges(s, expected(c.Last()), budget); err != nil {
			return boltfile.Corruptf("%v", err)
		}
		return nil
	})
	if err != nil || c.behind || !c.pagesDone {
		return err
	}
	err = s.CheckSmall()
	c.done = err == nil
	return err
}

// checkChanges checks the next changes, up to the end of the checked pages.
func (c *Scrubber) checkChanges(s *Source, check ChangeCheck, budget int) error {
	changes := &c.changes
	changes.Prefetched = true // by the check of the pages, or by the copy
	if changes.End = c.pages.Next(); c.pagesDone {
		changes.End = nil
	}
	for changes.Resume(s.Revisions, s.File, max(budget, 1)); changes.InChunk(); changes.Next() {
		if err := check.Next(changes.Key, changes.Value); err != nil {
			return err
		}
		c.bytes += int64(boltfile.PairBytes(len(changes.Key), len(changes.Value)))
	}
	if c.behind = !changes.AtEnd(); c.behind || !c.pagesDone {
		return nil
	}
	return check.End(s.Sums.revision)
}
