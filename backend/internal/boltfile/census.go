package boltfile

import (
	"io"
	"slices"

	bolt "go.etcd.io/bbolt"
)

// Census counts the pages of the file by their use.
type Census struct {
	PageSize int
	// Pages is the sum of the other counts. Meta includes the pages of a stored free list. Branch and
	// Leaf are the inner and outer pages of trees, and Overflow the pages that continue them. Free pages
	// can be reused. Pending pages are still needed by a reader of an older state.
	Pages, Meta, Branch, Leaf, Overflow, Free, Pending int64
	Buckets                                            []BucketCensus
	// Cells describes the file in parts of CellPages pages each. It is empty if no cells were requested.
	Cells     []CellCensus
	CellPages int64
}

// BucketCensus describes one bucket. A small bucket may be stored inline, in the page that contains
// its name. It then has no pages of its own.
type BucketCensus struct {
	Name                   string
	Keys                   int64
	Branch, Leaf, Overflow int64
	// AllocBytes is the size of the pages, and UsedBytes the part of it that is in use. Fill is
	// UsedBytes divided by AllocBytes, or 0 if there are no pages.
	AllocBytes, UsedBytes int64
	Fill                  float64
}

// CellCensus counts the pages in one part of the file.
type CellCensus struct {
	// Free includes pending pages. bbolt reports how many pages are pending, but not which ones.
	Meta, Branch, Leaf, Overflow, Free int64
	UsedBytes                          int64
	// Bucket is the index in Census.Buckets of the bucket that owns most of the pages, or -1 if no
	// page belongs to a bucket.
	Bucket int
}

// The kinds of pages, in the low bits of Counter.kinds. The high bits contain the index of the
// bucket in Counter.buckets, plus one, or 0 if the page belongs to no bucket.
const (
	kindFree = iota
	kindMeta
	kindBranch
	kindLeaf
	kindOverflow

	kindBits    = 3
	mostBuckets = 1<<(8-kindBits) - 2 // pages of further buckets are counted without a bucket
)

// Counter is the state of a census. It needs one byte for each page of the file.
type Counter struct {
	cells     int
	cellPages uint64
	size      uint64
	kinds     []byte
	used      []int64 // bytes in use, by cell
	buckets   []BucketCensus

	// bucket and next say where the next chunk starts: the name of the bucket, and the key in it. A
	// census begins with the tree that contains the names of all buckets. This tree has an empty name.
	bucket string
	next   []byte
	left   int // number of pages left in the current chunk
}

// NewCounter starts a census that divides the file into about the given number of cells.
func NewCounter(cells int) *Counter { return &Counter{cells: cells} }

// Chunk visits about the number of pages given by budget, and reports whether the census is complete. file is the
// file of tx.
func (c *Counter) Chunk(tx *bolt.Tx, file io.ReaderAt, budget int) (whole bool, err error) {
	p := newPages(tx, file)
	if c.kinds == nil {
		c.size, c.cellPages = p.size, p.count
		if c.cells > 0 {
			c.cellPages = (p.count + uint64(c.cells) - 1) / uint64(c.cells)
		}
		c.kinds = make([]byte, p.count)
		c.kinds[0], c.kinds[1] = kindMeta, kindMeta
		if list, stored := p.freeList(); stored {
			for id := list.first; id <= list.last; id++ {
				c.kinds[id] = kindMeta
			}
		}
	}
	if missing := int(p.count) - len(c.kinds); missing > 0 {
		c.kinds = append(c.kinds, make([]byte, missing)...)
	}
	trees, err := p.trees()
	if err != nil {
		return false, err
	}
	c.left = budget
	for _, t := range trees {
		if t.name < c.bucket {
			continue
		}
		if t.name != c.bucket {
			c.bucket, c.next = t.name, nil
		}
		at := c.position(t.name)
		if t.root == 0 {
			c.buckets[at].Keys = t.keys
			continue
		}
		if more, err := c.visit(p, t.root, at, 0); more || err != nil {
			return false, err
		}
		c.next = nil
		c.bucket = t.name + "\x00"
	}
	return true, nil
}

// position returns the index of a bucket, or -1 for the tree that names all buckets.
func (c *Counter) position(name string) int {
	if name == "" {
		return -1
	}
	at := slices.IndexFunc(c.buckets, func(b BucketCensus) bool { return b.Name == name })
	if at < 0 {
		at = len(c.buckets)
		c.buckets = append(c.buckets, BucketCensus{Name: name})
	}
	return at
}

// visit counts the pages of a subtree, starting at the key c.next. If the chunk ends before the end
// of the subtree, visit returns true and sets c.next to the key at which to continue.
func (c *Counter) visit(p *pages, id uint64, bucket, depth int) (more bool, err error) {
	if depth > maxDepth {
		return false, tooDeep(id)
	}
	pg, err := p.read(id)
	if err != nil {
		return false, err
	}
	c.count(&pg, bucket)
	c.left--
	if pg.flags == flagLeaf {
		return false, nil
	}
	first := uint64(0)
	if c.next != nil {
		if first, err = pg.childFor(c.next); err != nil {
			return false, err
		}
	}
	pg.data = slices.Clone(pg.data) // because reading the children overwrites p.data
	for i := first; i < pg.count; i++ {
		if i > first && c.left <= 0 {
			key, err := pg.keyOf(i)
			c.next = key
			return true, err
		}
		if more, err := c.visit(p, pg.element(i).child, bucket, depth+1); more || err != nil {
			return more, err
		}
		c.next = nil
	}
	return false, nil
}

// count records the use of a page. It ignores pages that were already counted: each chunk starts again
// at the root of a tree, and so visits the pages on the way to the key c.next once more.
func (c *Counter) count(pg *page, bucket int) {
	owner := byte(0)
	if bucket >= 0 && bucket < mostBuckets {
		owner = byte(bucket+1) << kindBits
	}
	kind := byte(kindLeaf)
	if pg.flags == flagBranch {
		kind = kindBranch
	}
	if c.kinds[pg.id] == kind|owner {
		return
	}
	c.kinds[pg.id] = kind | owner
	for i := uint64(1); i <= pg.overflow; i++ {
		c.kinds[pg.id+i] = kindOverflow | owner
	}
	used := pg.used()
	if bucket >= 0 {
		c.buckets[bucket].UsedBytes += int64(used)
		if kind == kindLeaf {
			c.buckets[bucket].Keys += int64(pg.count)
		}
	}
	if c.cells == 0 {
		return
	}
	for id := pg.id; used > 0; id++ {
		cell := int(id / c.cellPages)
		if missing := cell + 1 - len(c.used); missing > 0 {
			c.used = append(c.used, make([]int64, missing)...)
		}
		c.used[cell] += int64(min(used, c.size))
		used -= min(used, c.size)
	}
}

// Census returns the result. free is the number of free pages. All other pages that belong to no
// tree are pending.
func (c *Counter) Census(free int64) Census {
	all := Census{PageSize: int(c.size), Pages: int64(len(c.kinds)), Buckets: c.buckets}
	var cell *CellCensus
	var owned [mostBuckets + 1]int64 // number of pages in the cell, by index of the bucket plus one
	for id, kind := range c.kinds {
		if c.cells > 0 && uint64(id)%c.cellPages == 0 {
			all.CellPages = int64(c.cellPages)
			all.Cells = append(all.Cells, CellCensus{Bucket: -1})
			cell = &all.Cells[len(all.Cells)-1]
			if at := len(all.Cells) - 1; at < len(c.used) {
				cell.UsedBytes = c.used[at]
			}
			clear(owned[:])
		}
		if cell == nil {
			cell = &CellCensus{}
		}
		owner := int(kind >> kindBits)
		b := &BucketCensus{}
		if owner > 0 {
			b = &c.buckets[owner-1]
			if owned[owner]++; cell.Bucket < 0 || owned[owner] > owned[cell.Bucket+1] {
				cell.Bucket = owner - 1
			}
		}
		switch kind & (1<<kindBits - 1) {
		case kindMeta:
			all.Meta++
			cell.Meta++
		case kindBranch:
			all.Branch++
			cell.Branch++
			b.Branch++
		case kindLeaf:
			all.Leaf++
			cell.Leaf++
			b.Leaf++
		case kindOverflow:
			all.Overflow++
			cell.Overflow++
			b.Overflow++
		default:
			all.Pending++
			cell.Free++
		}
	}
	all.Free = min(free, all.Pending)
	all.Pending -= all.Free
	for i := range all.Buckets {
		b := &all.Buckets[i]
		b.AllocBytes = (b.Branch + b.Leaf + b.Overflow) * int64(c.size)
		if b.AllocBytes > 0 {
			b.Fill = float64(b.UsedBytes) / float64(b.AllocBytes)
		}
	}
	return all
}
