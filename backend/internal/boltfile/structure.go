package boltfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// bbolt does not check the pages that it reads. It panics on a damaged page, and does so on a goroutine
// of its own, where the panic cannot be recovered. Therefore every file is checked here before bbolt
// opens it.

const (
	maxDepth = 64
	// WalkPages is the number of pages in one chunk of a check. A chunk takes a few milliseconds.
	WalkPages = 2048
	// Jobs that count their work in copied bytes count each checked page as walkCost bytes, because checking a page
	// takes about as long as copying that many bytes.
	walkCost = 1024
)

// Check checks all pages of an open file. If it finds a problem, it returns an error that
// matches ErrCorrupt and describes the first one. The caller must hold the lock of the file.
func Check(ctx context.Context, f *os.File) (found *Walk, err error) {
	problems, err := walkFile(ctx, f, 1, func(w *Walker) { found = w.result() })
	if err == nil && len(problems) > 0 {
		err = Corruptf("%s: %s", f.Name(), problems[0])
	}
	return found, err
}

// Examine returns up to limit problems of the pages of an open file. If there are none, it returns the problems of the
// stored free list. The caller must hold the lock of the file.
func Examine(ctx context.Context, f *os.File, limit int) (problems, freeList []string, err error) {
	problems, err = walkFile(ctx, f, limit, func(w *Walker) { freeList = w.freeListProblems() })
	return problems, freeList, err
}

// walkFile checks the pages of a file and returns the problems that it finds, up to the given
// limit. If there are none, it calls the function ifSound with the walker, which has visited all
// pages by then.
func walkFile(ctx context.Context, f *os.File, limit int, ifSound func(*Walker)) (problems []string, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() < 2*1024 {
		return []string{fmt.Sprintf("the file has only %d bytes", info.Size())}, nil
	}
	w, err := NewWalker(f, limit)
	if err != nil {
		return nil, err
	}
	for w.Step(WalkPages) && err == nil {
		err = pace.Spent(ctx, WalkPages*walkCost)
	}
	if err == nil && len(w.problems) == 0 {
		ifSound(w)
	}
	return w.problems, errors.Join(err, w.Close())
}

// mapFile maps a whole file for reading. The caller must release the map with munmap.
func mapFile(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data, err := vfs.Map(f, info.Size())
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	return data, nil
}

func munmap(data []byte) error {
	vfs.Forget(data, time.Sleep)
	return vfs.Unmap(data)
}

// Walker visits all reachable pages and checks every field before using it.
type Walker struct {
	file     *os.File
	data     []byte
	ahead    readAhead
	boltMeta        // the meta page of the state that is being checked
	seen     []bool // nil in a LiveCheck
	omitted  string // name of a bucket whose pages are not visited
	from     []byte // subtrees with only lower keys are not visited
	problems []string
	limit    int
	// subtrees contains the subtrees that are yet to be visited. The last one is visited next.
	subtrees []subtree
	visited  uint64 // number of pages
	// tree is the root of the tree that is being visited, and prefetch loads its leaves.
	tree     uint64
	prefetch *Prefetcher
}

// subtree is a page, together with all pages below it in a tree. Its keys must be in [low,high).
type subtree struct {
	id        uint64
	low, high []byte
	depth     int
}

func (w *Walker) report(format string, args ...any) {
	if len(w.problems) < w.limit {
		w.problems = append(w.problems, fmt.Sprintf(format, args...))
	}
}

func (w *Walker) full() bool { return len(w.problems) >= w.limit }

// cutOff returns the message for a file that is shorter than its meta page says.
func (m *boltMeta) cutOff(bytes int64) string {
	return fmt.Sprintf("the file has %d bytes, but %d pages of %d bytes are in use: it was cut off", bytes, m.pages, m.pageSize)
}

// CheckSize compares the size of a file with the meta pages in head; see backend.CheckSize.
func CheckSize(head []byte, bytes int64) string {
	switch m := newestMeta(head); {
	case m == nil:
		return noMeta
	case m.pageSize > 0 && m.pages > uint64(bytes)/m.pageSize:
		return m.cutOff(bytes)
	}
	return ""
}

const noMeta = "neither meta page is valid"

// NewWalker starts a check of f, which must not change until Close. limit is the maximum number of problems to report.
func NewWalker(f *os.File, limit int) (*Walker, error) {
	data, err := mapFile(f)
	if err != nil {
		return nil, err
	}
	w := newWalker(f, data, limit, &Prefetcher{})
	w.begin()
	return w, nil
}

func newWalker(f *os.File, data []byte, limit int, p *Prefetcher) *Walker {
	ahead := readAhead{file: f, single: len(data) >= LargeBytes}
	return &Walker{file: f, data: data, ahead: ahead, limit: limit, prefetch: p}
}

// Close unmaps the file.
func (w *Walker) Close() error {
	w.prefetch.Close()
	return munmap(w.data)
}

// Problems returns the problems found so far.
func (w *Walker) Problems() []string { return w.problems }

// Progress returns the size of the pages visited so far, and that of all pages, in bytes.
func (w *Walker) Progress() (done, total int64) {
	return int64(w.visited * w.pageSize), int64(w.pages * w.pageSize)
}

func (w *Walker) begin() {
	m := newestMeta(w.data)
	switch {
	case m == nil:
		w.report(noMeta)
		return
	case m.pageSize < 512 || m.pageSize&(m.pageSize-1) != 0:
		w.report("impossible page size %d", m.pageSize)
		return
	case m.pages > uint64(len(w.data))/m.pageSize:
		w.report("%s", m.cutOff(int64(len(w.data))))
		return
	}
	w.boltMeta = *m
	w.seen = make([]bool, m.pages)
	w.subtrees = append(w.subtrees, subtree{id: m.root})
}

// Step visits up to the given number of pages and reports whether there are more.
func (w *Walker) Step(pages int) (more bool) {
	for ; pages > 0 && len(w.subtrees) > 0 && !w.full(); pages-- {
		last := len(w.subtrees) - 1
		t := w.subtrees[last]
		w.subtrees = w.subtrees[:last]
		w.visit(t)
	}
	return len(w.subtrees) > 0 && !w.full()
}

// page returns a page with its overflow pages. ok is false if its header is invalid or the page was
// visited before. The bytes of a leaf are valid until the next call.
func (w *Walker) page(id uint64) (pg page, ok bool) {
	if id < MetaPages || id >= w.pages {
		w.report("page %d: beyond the %d pages of the file", id, w.pages)
		return pg, false
	}
	if data := w.ahead.page(id, w.pageSize); data != nil {
		pg = parsePage(data)
	}
	if pg.flags != flagLeaf || pg.overflow > 0 {
		pg = parsePage(w.data[id*w.pageSize:])
	}
	if problem := pg.treeProblem(id, w.pages); problem != "" {
		w.report("page %d: %s", id, problem)
		return pg, false
	}
	for i := id; i <= id+pg.overflow && w.seen != nil; i++ {
		if w.seen[i] {
			w.report("page %d: referenced twice", i)
			return pg, false
		}
		w.seen[i] = true
	}
	pg.data = pg.data[:(pg.overflow+1)*w.pageSize]
	if w.seen == nil && pg.elementsEnd() <= uint64(len(pg.data)) && pg.used() < pg.overflow*w.pageSize {
		w.report("page %d: it has %d overflow pages, but only %d bytes of content", id, pg.overflow, pg.used())
		return pg, false
	}
	return pg, true
}

// visit checks a page and adds its children to subtrees.
func (w *Walker) visit(t subtree) {
	if t.depth > maxDepth {
		w.report("page %d: the tree is deeper than %d pages", t.id, maxDepth)
		return
	}
	w.prefetchFor(t)
	pg, ok := w.page(t.id)
	if !ok {
		return
	}
	w.visited++
	from := len(w.subtrees)
	if pg.flags == flagLeaf {
		w.leaf(fmt.Sprintf("page %d", t.id), &pg, t.low, t.high, t.depth)
	} else {
		w.branch(t, &pg)
	}
	slices.Reverse(w.subtrees[from:]) // so that the first child is visited first
}

// prefetchFor loads the leaves from t on. Only the root of a tree has no lower bound.
func (w *Walker) prefetchFor(t subtree) {
	switch {
	case t.low == nil && t.id != w.tree:
		w.prefetch.Close()
		w.prefetch = &Prefetcher{}
		w.tree = t.id
	case t.low != nil && w.prefetch.due(t.low):
		w.prefetch.advance(&pages{file: w.file, size: w.pageSize, count: w.pages}, w.file, w.tree, t.low)
	}
}

func (w *Walker) branch(t subtree, pg *page) {
	if pg.count == 0 || pg.elementsEnd() > uint64(len(pg.data)) {
		w.report("page %d: impossible number of children %d", t.id, pg.count)
		return
	}
	// Child i has the keys in [bounds[i],bounds[i+1]).
	bounds := make([][]byte, 0, pg.count+1)
	for i := range pg.count {
		key, _, ok := pg.pair(i)
		if !ok {
			w.report("page %d: key %d lies outside of the page", t.id, i)
			return
		}
		bounds = append(bounds, key)
	}
	bounds = append(bounds, t.high)
	for i := range pg.count {
		key, until := bounds[i], bounds[i+1]
		if until != nil && bytes.Compare(key, until) >= 0 {
			w.report("page %d: key %d is out of order", t.id, i)
			return
		}
		if i == 0 && !fitsParent(key, t.low) {
			w.report("page %d: first key differs from the parent's", t.id)
			return
		}
		if until == nil || bytes.Compare(until, w.from) > 0 {
			w.subtrees = append(w.subtrees, subtree{pg.element(i).child, key, until, t.depth + 1})
		}
	}
}

// fitsParent reports whether the first key of a page equals its key in the parent, which is nil for a root. A lower key
// in the parent would do for reads. But when bbolt rewrites the page, it would not find the old element of the parent,
// and would leave it pointing to a free page.
func fitsParent(first, inParent []byte) bool { return inParent == nil || bytes.Equal(first, inParent) }

// leaf checks a leaf, which may be an inline page, and the buckets in it.
func (w *Walker) leaf(where string, pg *page, low, high []byte, depth int) {
	if pg.elementsEnd() > uint64(len(pg.data)) {
		w.report("%s: impossible number of keys %d", where, pg.count)
		return
	}
	last := low
	for i := range pg.count {
		key, value, ok := pg.pair(i)
		if !ok {
			w.report("%s: key %d lies outside of the page", where, i)
			return
		}
		order := bytes.Compare(last, key)
		if last != nil && (order > 0 || order == 0 && i > 0) || high != nil && bytes.Compare(key, high) >= 0 {
			w.report("%s: key %d (%x) is out of order", where, i, key)
			return
		}
		if i == 0 && !fitsParent(key, low) {
			w.report("%s: first key differs from the parent's", where)
			return
		}
		last = key
		if pg.isBucket(i) {
			w.bucket(string(key), value, depth)
		}
	}
}

func (w *Walker) bucket(name string, value []byte, depth int) {
	if len(value) < bucketBytes {
		w.report("bucket %q: header is too short", name)
		return
	}
	if root := le.Uint64(value); root != 0 {
		if w.omitted == "" || name != w.omitted {
			w.subtrees = append(w.subtrees, subtree{id: root, depth: depth + 1})
		}
		return
	}
	inline := value[bucketBytes:]
	if len(inline) < pageHeaderBytes || parsePage(inline).flags != flagLeaf {
		w.report("bucket %q: inline page is damaged", name)
		return
	}
	w.leaf(fmt.Sprintf("bucket %q", name), new(parsePage(inline)), nil, nil, depth+1)
}
