package boltfile

import (
	"bytes"
	"io"
	"slices"
	"sort"

	bolt "go.etcd.io/bbolt"
)

// Deletable returns how many of the first keys can be deleted from a bucket, if bbolt may rewrite about budget bytes
// of pages for this. The keys must be sorted, and exist in the bucket. The result includes at least the keys of one
// leaf. The transaction of the bucket must be writable, and file must be its file.
//
// bbolt never changes a page in place. A leaf that loses all its keys costs nothing. But one that loses a single key
// is written again with all other values, and may be merged with a neighbor, which is then written again, too.
// splits reports whether one of these leaves has a shape that bbolt splits; see stableKeys.
func Deletable(bucket *bolt.Bucket, file io.ReaderAt, keys [][]byte, budget int64) (n int, splits bool, err error) {
	if bucket.Root() == 0 || len(keys) == 0 {
		return len(keys), false, nil
	}
	r := rewrite{pages: newPages(bucket.Tx(), file), left: budget}
	_, err = r.visit(uint64(bucket.Root()), keys, 0, 0)
	return r.deleted, r.splits, err
}

// rewrite adds up the pages that deletions would rewrite. It reads only the headers of leaves.
type rewrite struct {
	pages   *pages
	left    int64 // of the budget
	deleted int
	ended   bool // a leaf has not fitted
	splits  bool
}

// visit counts the deletion of keys from the subtree at id, and reports whether this is a leaf that becomes empty.
// neighbor is the page with which a leaf may be merged, or 0 if that page is already counted.
func (r *rewrite) visit(id uint64, keys [][]byte, neighbor uint64, depth int) (emptied bool, err error) {
	header, err := r.header(id)
	switch {
	case err != nil:
		return false, err
	case depth > maxDepth:
		return false, tooDeep(id)
	case header.branch:
		r.left -= header.bytes
		return false, r.visitChildren(id, keys, depth)
	case header.keys <= len(keys):
		r.deleted += len(keys)
		return true, nil
	case neighbor != 0:
		other, err := r.header(neighbor)
		if err != nil {
			return false, err
		}
		r.write(other)
	}
	r.write(header)
	if r.ended = r.left < 0 && r.deleted > 0; !r.ended {
		r.deleted += len(keys)
	}
	return false, nil
}

// write counts a leaf that is written again.
func (r *rewrite) write(leaf pageSummary) {
	r.left -= leaf.bytes
	if leaf.keys > stableKeys && leaf.bytes > int64(r.pages.size) {
		r.left -= leaf.bytes // its parts may need twice the pages
		r.splits = true
	}
}

func (r *rewrite) visitChildren(id uint64, keys [][]byte, depth int) error {
	pg, err := r.pages.read(id)
	if err != nil {
		return err
	}
	pg.data = slices.Clone(pg.data) // because reading the children overwrites it
	// bbolt merges a leaf with the previous one that is left, or with the next one if it is the first.
	neighbor, first := uint64(0), true
	for i := uint64(0); i < pg.count && len(keys) > 0 && !r.ended; i++ {
		child, own := pg.element(i).child, len(keys)
		if i+1 < pg.count {
			end, err := pg.keyOf(i + 1)
			if err != nil {
				return err
			}
			own = sort.Search(len(keys), func(k int) bool { return bytes.Compare(keys[k], end) >= 0 })
			if first {
				neighbor = pg.element(i + 1).child
			}
		}
		if own == 0 {
			neighbor, first = child, false
			continue
		}
		emptied, err := r.visit(child, keys[:own], neighbor, depth+1)
		if err != nil {
			return err
		}
		if keys = keys[own:]; !emptied {
			neighbor, first = 0, false
		}
	}
	return nil
}

type pageSummary struct {
	branch bool
	keys   int
	bytes  int64 // with the overflow pages
}

// header reads through the memory map, where bbolt is about to read the same page.
func (r *rewrite) header(id uint64) (pageSummary, error) {
	info, err := r.pages.tx.Page(int(id))
	if err != nil {
		return pageSummary{}, err
	}
	if info == nil {
		return pageSummary{}, Corruptf("page %d is beyond the %d pages of the file", id, r.pages.count)
	}
	return pageSummary{info.Type == "branch", info.Count, int64(info.OverflowCount+1) * int64(r.pages.size)}, nil
}
