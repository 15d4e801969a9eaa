package checksums

import (
	"fmt"
	"math"
	"sort"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// Cursor compares changes from the database with a View. Use either Check for single changes, or Next and End for a
// scan. All errors describe damage.
type Cursor struct {
	view View
	// block and at are the position of the next entry. The tail counts as the last block.
	block, at int
	isDeleted func(revision.Revision) bool // set when a change is first missing
	crc       uint32                       // see CRC
}

// Cursor returns a cursor at the first change.
func (t *Table) Cursor() Cursor { return Cursor{view: t.View()} }

// Seek moves to the first change at or above rev.
func (c *Cursor) Seek(rev revision.Revision) {
	blocks, tail := c.view.blocks, c.view.tail
	if len(tail) > 0 && !less(rev, tail[0].rev) {
		c.block, c.at = len(blocks), sort.Search(len(tail), func(i int) bool { return !less(tail[i].rev, rev) })
		return
	}
	c.block, c.at = sort.Search(len(blocks), func(i int) bool { return less(rev, blocks[i].first) }), 0
	if c.block > 0 {
		c.block--
		c.at = blocks[c.block].search(rev)
	}
}

func less(a, b revision.Revision) bool { return a.Main < b.Main || a.Main == b.Main && a.Sub < b.Sub }

// peek returns the next entry. ok is false at the end.
func (c *Cursor) peek() (e Entry, ok bool) {
	for ; c.block < len(c.view.blocks); c.block, c.at = c.block+1, 0 {
		if b := &c.view.blocks[c.block]; c.at*entryBytes < len(b.data) {
			return b.entry(c.at), true
		}
	}
	if c.at < len(c.view.tail) {
		return c.view.tail[c.at], true
	}
	return Entry{}, false
}

// Check checks one change. It is fastest if this change follows that of the previous call.
func (c *Cursor) Check(rev revision.Revision, deletion bool, value []byte) error {
	want, _ := c.peek()
	if want.rev != rev {
		c.Seek(rev)
		if want, _ = c.peek(); want.rev != rev {
			return nil // only the checksum of the same change can accuse it
		}
	}
	return c.take(want, deletion, value)
}

// take compares a change with the next entry, and moves past that entry.
func (c *Cursor) take(want Entry, deletion bool, value []byte) error {
	c.at++
	crc := crcOf(deletion, value)
	if !deletion {
		c.crc = crc
	}
	if crc&sumMask != want.sum {
		return fmt.Errorf("revision %v does not match its checksum", want.rev)
	}
	return nil
}

// Next checks the next entry of bucket `key`, and that no change before it is missing.
func (c *Cursor) Next(k, v []byte) error {
	c.crc = 0
	rev, deletion, err := revision.ParseKey(k)
	if err != nil {
		return err
	}
	want, err := c.skipTo(rev)
	switch {
	case err != nil:
		return err
	case want.rev == rev:
		return c.take(want, deletion, v)
	case rev.Main <= max(c.view.Unknown, c.view.Purged), len(v) == 0: // an empty entry only raises the revision
		return nil
	case rev.Main <= c.view.compacting: // the compaction may have deleted it before Learn reached it
		return nil
	}
	return fmt.Errorf("revision %v was never written", rev)
}

// CRC returns the CRC-32C of the value that was last passed to Next, whether or not it has matched. It returns 0 if
// Next has not computed it.
func (c *Cursor) CRC() uint32 { return c.crc }

// End checks that no further change up to a main revision is missing.
func (c *Cursor) End(main int64) error {
	_, err := c.skipTo(revision.Revision{Main: main, Sub: math.MaxInt64})
	return err
}

// skipTo moves past the entries below rev, which the compaction must delete. It returns the next entry, or the zero
// Entry.
func (c *Cursor) skipTo(rev revision.Revision) (Entry, error) {
	for ; ; c.at++ {
		e, ok := c.peek()
		if !ok || !less(e.rev, rev) {
			return e, nil
		}
		if c.isDeleted == nil && c.view.deletions != nil {
			c.isDeleted = c.view.deletions()
		}
		if e.rev.Main > c.view.compacting || !c.isDeleted(e.rev) {
			return e, fmt.Errorf("revision %v is missing", e.rev)
		}
	}
}

// Confirm checks the entries of another table up to a main revision. That table may lack any of the changes, because
// it is not known which ones a compaction has deleted.
func (t *Table) Confirm(other *Table, upTo int64) error {
	own := t.Cursor()
	for c := other.Cursor(); ; c.at++ {
		got, ok := c.peek()
		if !ok || got.rev.Main > upTo {
			return nil
		}
		want, ok := own.peek()
		for ; ok && less(want.rev, got.rev); want, ok = own.peek() {
			own.at++
		}
		switch {
		case want.rev == got.rev && want != got:
			return fmt.Errorf("revision %v does not match its checksum", got.rev)
		case want.rev != got.rev && got.rev.Main > max(own.view.Unknown, own.view.Purged):
			return fmt.Errorf("revision %v was never written", got.rev)
		}
	}
}
