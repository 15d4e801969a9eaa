// Package checksums keeps a checksum of each change in the database, in the order of the revisions. The file has the
// same order, so a scan can walk through both together, and also notices a change that the file lacks:
//
//	table   2/0 9c41e7   3/0 05d2aa   3/1 77b013   4/0 e1083f
//	file    2/0 9c41e7   3/0 05d2aa                4/0 e1083f     3/1 is missing
//
// A checksum is the low 24 bits of a CRC-32C, so it misses one in 16 million damaged changes. Together with the
// revision, it takes five bytes.
//
// A compaction deletes changes from the file over some time. After BeginCompaction, these changes may be missing.
// EndCompaction drops their checksums.
package checksums

import (
	"hash/crc32"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// Entry is the checksum of one change.
type Entry struct {
	rev revision.Revision
	sum uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Of returns the entry for a change. value is the encoded pair.
func Of(rev revision.Revision, deletion bool, value []byte) Entry {
	return Entry{rev, crcOf(deletion, value) & sumMask}
}

// sumMask selects the bits of a CRC that the table keeps.
const sumMask = 1<<24 - 1

func crcOf(deletion bool, value []byte) uint32 {
	start := uint32(0)
	if deletion {
		start = 1
	}
	return crc32.Update(start, castagnoli, value)
}

// Deletions returns a function that reports whether a compaction deletes a change. The revisions in the calls of that
// function must ascend.
type Deletions func() func(revision.Revision) bool

// View is the content of a Table at one moment. It can check a state of the database that was pinned before the view
// was taken, but not one that was pinned afterwards.
type View struct {
	// The entries, in ascending order. The table appends to these slices or replaces them, but changes no element.
	blocks []block
	tail   []Entry

	// Unknown is the main revision up to which the table has no checksums yet, or 0.
	Unknown int64
	// Purged is the revision of the last compaction whose changes were dropped. An older state of the file may still
	// have them.
	Purged int64

	compacting int64 // the revision of the running compaction, or 0
	deletions  Deletions
}

// Table has the checksums of a database. It is safe for concurrent use.
type Table struct {
	// rewriting is held during EndCompaction and Learn, and guards learned. It is taken before mu.
	rewriting sync.Mutex
	learned   View // the entries up to view.Unknown that Learn has received

	mu   sync.Mutex
	view View
}

// New returns an empty table. The parameters are the fields of View.
func New(unknown, purged int64) *Table { return &Table{view: View{Unknown: unknown, Purged: purged}} }

// View returns the present content.
func (t *Table) View() View {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.view
}

// Add adds the newest change. It must be called before the change can be read.
func (t *Table) Add(e Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.rev.Main > t.view.Unknown {
		t.view.add(e)
	}
}

func (v *View) add(e Entry) {
	if v.tail = append(v.tail, e); len(v.tail) == blockEntries {
		v.blocks, v.tail = appendPacked(v.blocks, v.tail), make([]Entry, 0, blockEntries)
	}
}

// pack moves the entries of the tail into blocks.
func (v *View) pack() { v.blocks, v.tail = appendPacked(v.blocks, v.tail), nil }

// BeginCompaction announces a compaction at the given revision.
func (t *Table) BeginCompaction(main int64, deletions Deletions) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.view.compacting, t.view.deletions = main, deletions
}

// EndCompaction drops the checksums of the deleted changes, which the file must no longer have. Readers and Add do not
// wait for it.
func (t *Table) EndCompaction() {
	t.rewriting.Lock()
	defer t.rewriting.Unlock()
	t.mu.Lock()
	t.view.pack()
	old := t.view
	t.mu.Unlock()

	t.learned.pack()
	t.learned.blocks = without(t.learned.blocks, old.compacting, old.deletions())
	left := without(old.blocks, old.compacting, old.deletions())

	t.mu.Lock()
	defer t.mu.Unlock()
	t.view.blocks = append(left, t.view.blocks[len(old.blocks):]...)
	t.view.Purged, t.view.compacting, t.view.deletions = old.compacting, 0, nil
}

// without returns blocks that lack the deleted changes up to a main revision.
func without(blocks []block, upTo int64, isDeleted func(revision.Revision) bool) (left []block) {
	var kept []Entry // not packed yet, so that the remainders of neighbors share a block
	for i, b := range blocks {
		if b.first.Main > upTo {
			return append(appendPacked(left, kept), blocks[i:]...)
		}
		before := len(kept)
		for at := range b.len() {
			if e := b.entry(at); e.rev.Main > upTo || !isDeleted(e.rev) {
				kept = append(kept, e)
			}
		}
		switch unchanged := len(kept)-before == b.len(); {
		case unchanged && b.len() >= blockEntries/2:
			left, kept = append(appendPacked(left, kept[:before]), b), kept[:0]
		case len(kept) >= blockEntries:
			left, kept = appendPacked(left, kept[:blockEntries]), slices.Delete(kept, 0, blockEntries)
		}
	}
	return appendPacked(left, kept)
}

// Learn adds checksums of the changes up to View.Unknown, oldest first. The function read must take a new view of the
// database, pass the next changes to add, and report whether these were the last ones. The checksums are then used.
func (t *Table) Learn(read func(add func(Entry)) (done bool, err error)) error {
	t.rewriting.Lock()
	defer t.rewriting.Unlock()
	before := t.learned
	done, err := read(t.learned.add)
	if err != nil {
		t.learned = before
	}
	if err != nil || !done {
		return err
	}
	t.learned.pack()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.view.blocks, t.view.Unknown = append(t.learned.blocks, t.view.blocks...), 0
	t.learned = View{}
	return nil
}
