package boltfile

import (
	"bytes"
	"os"

	bolt "go.etcd.io/bbolt"
)

// LiveCheck checks the pages of one bucket while the file is in use. Each chunk may use another transaction, so that
// the file can reuse its pages meanwhile. The zero value starts at the first key. The caller must call Close.
//
// Because pages are reused, it cannot remember which ones it has visited. It still finds a page that two branches
// refer to, because the keys of this page are out of order for one of them. And it finds a page that overlaps the next
// one, because this page is longer than its content.
type LiveCheck struct {
	// InPlace checks the pages in the memory map, which saves copying them. The leaves of a large file are still
	// prefetched, but a small file should be in memory.
	InPlace bool

	next     []byte // the key at which the next chunk starts
	prefetch Prefetcher
}

// Close ends the check.
func (c *LiveCheck) Close() { c.prefetch.Close() }

// Next returns the lowest key whose pages are not checked yet. It has no meaning once the check is complete.
func (c *LiveCheck) Next() []byte { return c.next }

// Chunk checks about the given number of pages, and reports whether the check is complete. file is the file of the
// bucket. The error for a damaged page matches ErrCorrupt.
func (c *LiveCheck) Chunk(bucket *bolt.Bucket, file *os.File, pages int) (whole bool, err error) {
	if bucket.Root() == 0 {
		return true, nil // an inline bucket is checked with the page that contains it
	}
	w := liveWalker(bucket, file, &c.prefetch)
	w.from, w.ahead.off = c.next, c.InPlace
	more := w.Step(pages)
	for more && bytes.Compare(w.nextKey(), c.next) <= 0 { // the chunk has only descended to its first leaf
		more = w.Step(1)
	}
	if w.full() {
		return false, Corruptf("%s", w.problems[0])
	}
	if more {
		c.next = bytes.Clone(w.nextKey())
	}
	return !more, nil
}

// CheckOthers checks the pages of a file that is in use, except those of one bucket. The error matches ErrCorrupt.
func CheckOthers(tx *bolt.Tx, file *os.File, omitted string) error {
	w := liveWalker(tx.Cursor().Bucket(), file, &Prefetcher{})
	defer func() { w.prefetch.Close() }()
	w.omitted = omitted
	if w.Step(int(w.pages)) {
		return Corruptf("the branches of the file form a cycle")
	}
	if w.full() {
		return Corruptf("%s", w.problems[0])
	}
	return nil
}

// liveWalker returns a walker for the tree of a bucket. It uses the memory map of bbolt, and must not be closed.
func liveWalker(bucket *bolt.Bucket, file *os.File, p *Prefetcher) *Walker {
	tx := bucket.Tx()
	w := newWalker(file, Mapped(tx.DB(), tx.Size()), 1, p)
	w.pageSize = uint64(tx.DB().Info().PageSize)
	w.pages = uint64(tx.Size()) / w.pageSize
	w.tree = uint64(bucket.Root())
	w.subtrees = []subtree{{id: w.tree}}
	return w
}

// nextKey returns the lowest key that the walker has yet to visit.
func (w *Walker) nextKey() []byte { return w.subtrees[len(w.subtrees)-1].low }
