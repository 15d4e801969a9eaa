package boltfile

import (
	"bytes"
	"slices"
)

// leafRef is a leaf as its parent describes it.
type leafRef struct {
	id  uint64
	low []byte // a lower bound for its keys
}

// listLeaves returns up to n leaves of a tree in the order of their keys, beginning with the one for the key from. If
// wanted is not nil, it leaves out the subtrees for whose range of keys this function returns false.
//
// It reads the branches, and only one leaf. The tree need not have been checked: the list ends at a damaged page.
func listLeaves(p *pages, root uint64, from []byte, n int, wanted func(low, high []byte) bool) []leafRef {
	l := leafLister{pages: p, from: from, limit: n, wanted: wanted}
	_ = l.visit(root, nil, 0) // the scan will get the same error
	return l.leaves
}

type leafLister struct {
	pages  *pages
	from   []byte
	limit  int
	wanted func(low, high []byte) bool

	leaves []leafRef
	depth  int // the depth of all leaves; 0 until the first one is read
}

// visit lists the leaves below a page, whose keys are less than high.
func (l *leafLister) visit(id uint64, high []byte, depth int) error {
	if depth > maxDepth {
		return tooDeep(id)
	}
	pg, err := l.pages.read(id)
	if err != nil {
		return err
	}
	if pg.flags == flagLeaf {
		l.depth = depth
		return nil
	}
	pg.data = slices.Clone(pg.data) // because reading the children overwrites it
	for i := uint64(0); i < pg.count && len(l.leaves) < l.limit; i++ {
		low, until, err := pg.boundsOf(i, high)
		if err != nil {
			return err
		}
		if until != nil && bytes.Compare(until, l.from) <= 0 || l.wanted != nil && !l.wanted(low, until) {
			continue
		}
		child := pg.element(i).child
		if l.depth != depth+1 {
			if err := l.visit(child, until, depth+1); err != nil {
				return err
			}
		}
		if l.depth == depth+1 {
			l.leaves = append(l.leaves, leafRef{child, low})
		}
	}
	return nil
}

// boundsOf returns the range of keys in child i of a branch whose own keys are less than high.
func (pg *page) boundsOf(i uint64, high []byte) (low, until []byte, err error) {
	if low, err = pg.keyOf(i); err != nil || i+1 == pg.count {
		return low, high, err
	}
	until, err = pg.keyOf(i + 1)
	return low, until, err
}
