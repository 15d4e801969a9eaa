package boltfile

import (
	"bytes"
	"io"
	"unsafe"

	bolt "go.etcd.io/bbolt"
)

// pages reads single pages of a file, for inspecting its structure. It reads through a file
// descriptor, so that pages which are inspected once do not fill bbolt's memory map.
//
// While a transaction is open, the pages that it reaches do not change. All other pages may change
// at any time, so their content cannot be trusted. The formats are documented in format.go.
type pages struct {
	tx    *bolt.Tx
	file  io.ReaderAt
	size  uint64 // size of a page
	count uint64 // number of pages in the file
	data  []byte // the page read last
}

func newPages(tx *bolt.Tx, file io.ReaderAt) *pages {
	size := uint64(tx.DB().Info().PageSize)
	return &pages{tx: tx, file: file, size: size, count: uint64(tx.Size()) / size}
}

// Mapped returns the first bytes of the memory map of a database. size must not exceed the length of the map.
func Mapped(db *bolt.DB, size int64) []byte {
	address := db.Info().Data // the memory is not managed by Go, so storing its address as a number is safe
	return unsafe.Slice(*(**byte)(unsafe.Pointer(&address)), size)
}

// head reads a page without its overflow pages. The data are valid until the next page is read.
func (p *pages) head(id uint64) (page, error) {
	if uint64(cap(p.data)) < p.size {
		p.data = make([]byte, p.size)
	}
	p.data = p.data[:p.size]
	if id >= p.count {
		return page{}, Corruptf("page %d is beyond the %d pages of the file", id, p.count)
	}
	if _, err := p.file.ReadAt(p.data, int64(id*p.size)); err != nil {
		return page{}, err
	}
	return parsePage(p.data), nil
}

// isTree reports whether pg has a valid header of a branch or a leaf. id is the position of the
// page in the file.
func (p *pages) isTree(pg *page, id uint64) bool {
	return pg.treeProblem(id, p.count) == "" && pg.elementsEnd() <= (pg.overflow+1)*p.size
}

// read reads a branch or a leaf. For a leaf, the result may lack the keys and values that are on
// overflow pages.
func (p *pages) read(id uint64) (page, error) {
	pg, err := p.head(id)
	if err != nil {
		return page{}, err
	}
	if !p.isTree(&pg, id) {
		return page{}, Corruptf("page %d does not belong to a tree", id)
	}
	if pg.overflow > 0 && (pg.flags == flagBranch || pg.elementsEnd() > p.size) {
		p.data = make([]byte, (pg.overflow+1)*p.size)
		if _, err := p.file.ReadAt(p.data, int64(id*p.size)); err != nil {
			return page{}, err
		}
		pg.data = p.data
	}
	return pg, nil
}

func tooDeep(id uint64) error {
	return Corruptf("page %d: the tree is deeper than %d pages", id, maxDepth)
}

// used returns the number of bytes in use in the page and its overflow pages.
func (pg *page) used() uint64 {
	if pg.count == 0 {
		return pageHeaderBytes
	}
	return pg.element(pg.count - 1).end
}

// keyOf returns the key of an element of a branch.
func (pg *page) keyOf(i uint64) ([]byte, error) {
	key, _, ok := pg.pair(i)
	if !ok {
		return nil, Corruptf("page %d: key %d lies outside of the page", pg.id, i)
	}
	return key, nil
}

// childFor returns the index of the child whose subtree contains key, or would contain it.
func (pg *page) childFor(key []byte) (i uint64, err error) {
	low, high := uint64(1), pg.count // keys before the first one belong to the first child too
	for low < high {
		middle := (low + high) / 2
		at, err := pg.keyOf(middle)
		if err != nil {
			return 0, err
		}
		if bytes.Compare(at, key) <= 0 {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low - 1, nil
}

// tree is a bucket and its root page. root is 0 if the bucket is stored inline, in the page that
// contains its name. The tree that contains the names of all buckets has an empty name.
type tree struct {
	name string
	root uint64
	keys int64 // number of keys in an inline bucket; not set for other buckets
}

// trees returns all trees in the order of their names.
func (p *pages) trees() (trees []tree, err error) {
	trees = []tree{{root: uint64(p.tx.Cursor().Bucket().Root())}}
	err = p.tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
		t := tree{name: string(name), root: uint64(bucket.Root())}
		if t.root == 0 {
			t.keys = int64(bucket.Stats().KeyN)
		}
		trees = append(trees, t)
		return nil
	})
	return trees, err
}
