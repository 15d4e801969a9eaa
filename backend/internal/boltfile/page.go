package boltfile

import (
	"context"
	"io"

	bolt "go.etcd.io/bbolt"
)

// The kinds of pages, for display.
const (
	PageMeta     = "meta"
	PageBranch   = "branch"
	PageLeaf     = "leaf"
	PageOverflow = "overflow"
	PageFreeList = "freelist"
	// PageFree is a page that the current state does not use. A reader of an older state may still need it.
	PageFree = "free"
)

// Page describes one page of the file and its place in a tree.
type Page struct {
	ID     uint64
	Kind   string
	Bucket string // bucket that owns the page, "" if none does
	// Path contains the IDs of the pages from the root of the bucket to this page. An overflow page has
	// the same path as the page that it continues.
	Path     []uint64
	Overflow int // number of overflow pages that continue this page
	PageSize int
	Used     int64 // bytes in use, including those in overflow pages
	Count    int   // number of elements in the page; Elements may contain only some of them
	Elements []PageElement
	Meta     *PageMetaData // set for a valid meta page
}

// PageMetaData is the content of a meta page. The meta page with the higher transaction ID is the current one.
type PageMetaData struct{ Transaction, Root, Pages uint64 }

// PageElement is an element of a page. The caller owns the bytes.
type PageElement struct {
	Key, Value           []byte // first bytes of the key and of the value
	KeyBytes, ValueBytes int64  // full sizes
	Child                uint64 // set in a branch
}

// shownBytes is the maximum length of Key and Value in a PageElement.
const shownBytes = 512

// Show returns the page with the given ID and up to limit of its elements, starting at index skip. file is the file
// of tx. If it has no such page, the error is ErrNoPage.
func Show(ctx context.Context, tx *bolt.Tx, file io.ReaderAt, id uint64, skip, limit int) (Page, error) {
	p := newPages(tx, file)
	if id >= p.count {
		return Page{}, ErrNoPage
	}
	shown := Page{ID: id, Kind: PageFree, PageSize: int(p.size)}
	if id < MetaPages {
		shown.Kind, shown.Used = PageMeta, pageHeaderBytes+metaBytes
		if _, err := p.head(id); err != nil {
			return Page{}, err
		}
		if m := metaAt(p.data, 0); m != nil {
			shown.Meta = &PageMetaData{Transaction: m.txid, Root: m.root, Pages: m.pages}
		}
		return shown, nil
	}
	if list, stored := p.freeList(); stored && list.has(id) {
		shown.Kind = PageFreeList
		return shown, nil
	}
	trees, err := p.trees()
	if err != nil {
		return Page{}, err
	}
	pg, err := p.head(id)
	if err != nil {
		return Page{}, err
	}
	if p.isTree(&pg, id) {
		if shown.Bucket, shown.Path = p.owner(trees, id); shown.Path != nil {
			err = p.fill(&shown, skip, limit)
			return shown, err
		}
	}
	err = p.findHead(ctx, trees, &shown)
	return shown, err
}

// mostOverflow limits the search for the start of an overflow page, in pages. With pages of 4 KiB it
// corresponds to 128 MiB, which is more than the largest value needs.
const mostOverflow = 32768

// findHead determines whether a page is an overflow page, by searching for the page that it continues.
// If there is one, findHead sets the kind, the bucket and the path of the overflow page.
func (p *pages) findHead(ctx context.Context, trees []tree, shown *Page) error {
	for id := shown.ID - 1; id >= MetaPages && shown.ID-id <= mostOverflow; id-- {
		if id%1000 == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		pg, err := p.head(id)
		if err != nil {
			return err
		}
		if !p.isTree(&pg, id) || id+pg.overflow < shown.ID {
			continue
		}
		if bucket, path := p.owner(trees, id); path != nil {
			shown.Kind, shown.Bucket, shown.Path = PageOverflow, bucket, path
			return nil
		}
	}
	return nil
}

// owner returns the bucket that a page belongs to, and the path to the page from the root of the
// bucket. path is nil if no tree contains the page. The header does not tell whether a page is in use,
// because the header remains when the page becomes free. Therefore owner searches for a path from a
// root.
func (p *pages) owner(trees []tree, id uint64) (bucket string, path []uint64) {
	pg, err := p.read(id)
	if err != nil {
		return "", nil
	}
	var first []byte
	if pg.count > 0 {
		e := pg.element(0)
		if first, err = p.bytesOf(&pg, e.key, e.value); err != nil {
			return "", nil
		}
	}
	for _, t := range trees {
		if t.root == 0 {
			continue
		}
		if path := p.pathTo(t.root, id, first); path != nil {
			return t.name, path
		}
	}
	return "", nil
}

// bytesOf reads the bytes at [from,to) of a page and its overflow pages.
func (p *pages) bytesOf(pg *page, from, to uint64) ([]byte, error) {
	if to > (pg.overflow+1)*p.size {
		return nil, Corruptf("page %d: a key lies outside of the page", pg.id)
	}
	b := make([]byte, to-from)
	_, err := p.file.ReadAt(b, int64(pg.id*p.size+from))
	return b, err
}

// pathTo descends from the root of a tree towards a key. If it passes the page with the given ID, it
// returns the path to this page, otherwise nil.
func (p *pages) pathTo(root, id uint64, key []byte) (path []uint64) {
	for at := root; len(path) <= maxDepth; {
		path = append(path, at)
		if at == id {
			return path
		}
		pg, err := p.read(at)
		if err != nil || pg.flags == flagLeaf || pg.count == 0 {
			return nil
		}
		i, err := pg.childFor(key)
		if err != nil {
			return nil
		}
		at = pg.element(i).child
	}
	return nil
}

// fill reads a page of a tree and sets the fields of shown that describe the page's content.
func (p *pages) fill(shown *Page, skip, limit int) error {
	pg, err := p.read(shown.ID)
	if err != nil {
		return err
	}
	shown.Kind = PageLeaf
	if pg.flags == flagBranch {
		shown.Kind = PageBranch
	}
	shown.Overflow, shown.Count, shown.Used = int(pg.overflow), int(pg.count), int64(pg.used())
	for i := uint64(skip); i < pg.count && len(shown.Elements) < limit; i++ {
		e := pg.element(i)
		if e.end > (pg.overflow+1)*p.size {
			return Corruptf("page %d: key %d lies outside of the page", shown.ID, i)
		}
		key, err := p.bytesOf(&pg, e.key, min(e.value, e.key+shownBytes))
		if err != nil {
			return err
		}
		value, err := p.bytesOf(&pg, e.value, min(e.end, e.value+shownBytes))
		if err != nil {
			return err
		}
		shown.Elements = append(shown.Elements, PageElement{
			Key: key, Value: value, KeyBytes: int64(e.value - e.key), ValueBytes: int64(e.end - e.value), Child: e.child,
		})
	}
	return nil
}

// freeList returns the pages that contain the stored free list. The second result is false if no list
// is stored. The backend stores a list only when it opens a file, and the first commit drops it.
func (p *pages) freeList() (pageRange, bool) {
	metas := make([]byte, MetaPages*p.size)
	if _, err := p.file.ReadAt(metas, 0); err != nil {
		return pageRange{}, false
	}
	m := newestMeta(metas)
	if m == nil || m.freeList == noFreeList {
		return pageRange{}, false
	}
	list, err := p.head(m.freeList)
	return pageRange{m.freeList, m.freeList + list.overflow}, err == nil && list.isFreeList(m.freeList, p.count)
}
