package boltfile

import (
	"bytes"
	"fmt"
	"math"
	"os"
)

// noFreeList is the value in a meta page if no free list is stored. bbolt then builds the list from
// the pages that it cannot reach. The backend stores a list only when it opens or closes a large file;
// see Walk.listFree and Seal.
const noFreeList = math.MaxUint64

// longFreeList marks a long free list. If the header of the list contains this number as the count,
// the first element of the list is the real count.
const longFreeList = math.MaxUint16

// ForgetFreeList removes the reference to the stored free list, if there is one, from the newest
// state of a file. Otherwise bbolt would read that list regardless of its options, and without
// checking it. A wrong list can make bbolt panic, even during a later commit, or overwrite pages
// that are in use. The caller must hold the lock of the file.
//
// The change need not be synced. If a crash undoes it, the next start repeats it. The next commit
// syncs the file before it overwrites the old meta page, which still refers to the list. The disk
// therefore always has a valid meta page.
func ForgetFreeList(f *os.File) error {
	return renewMeta(f, func(m *boltMeta) { m.freeList = noFreeList })
}

// renewMeta changes the reference to the free list and the number of pages in the newest state of a file.
//
// It writes the changed state into the other meta page, with a higher transaction ID. After a
// crash, the file therefore has either the old or the new state.
func renewMeta(f *os.File, change func(*boltMeta)) error {
	data, err := mapFile(f)
	if err != nil {
		return err
	}
	m := newestMeta(data)
	if m == nil { // bbolt will refuse the file
		return munmap(data)
	}
	old := *m
	if change(m); *m == old {
		return munmap(data)
	}
	page := bytes.Clone(data[m.offset:][:pageHeaderBytes+metaBytes])
	if err := munmap(data); err != nil {
		return err
	}
	other := MetaPages - 1 - m.offset/m.pageSize
	// The transaction ID must fit the page; see boltMeta.put.
	if m.txid++; m.txid%MetaPages != other {
		m.txid++
	}
	m.put(page)
	_, err = f.WriteAt(page, int64(other*m.pageSize))
	return err
}

// freeListProblems compares the stored free list with the pages that a complete check has reached.
// Every page must either belong to a tree, or be in the list exactly once, or contain the list
// itself. The order does not matter, because bbolt sorts the list.
func (w *Walker) freeListProblems() (problems []string) {
	if w.freeList == noFreeList {
		return nil
	}
	own, ids, problem := w.storedFreeList()
	if problem != "" {
		return []string{"free list: " + problem}
	}
	var beyond, used, twice, missing pageTally
	listed := make([]bool, w.pages)
	for ; len(ids) > 0; ids = ids[8:] {
		switch id := le.Uint64(ids); {
		case id < MetaPages || id >= w.pages:
			beyond.add(id)
		case w.seen[id] || own.has(id):
			used.add(id)
		case listed[id]:
			twice.add(id)
		default:
			listed[id] = true
		}
	}
	for id := uint64(MetaPages); id < w.pages; id++ {
		if !w.seen[id] && !listed[id] && !own.has(id) {
			missing.add(id)
		}
	}
	for _, found := range []struct {
		pageTally
		what string
	}{
		{beyond, fmt.Sprintf("listed, but not among the %d pages of the file", w.pages)},
		{used, "listed, but in use"},
		{twice, "listed twice"},
		{missing, "neither listed nor in use"},
	} {
		if found.count > 0 {
			problems = append(problems, fmt.Sprintf("free list: %d pages are %s, the first is page %d", found.count, found.what, found.first))
		}
	}
	return problems
}

// storedFreeList returns the pages that contain the free list, and the IDs in it, 8 bytes each.
func (w *Walker) storedFreeList() (own pageRange, ids []byte, problem string) {
	at := w.freeList
	if at < MetaPages || at >= w.pages {
		return own, nil, fmt.Sprintf("it should be on page %d, which is not among the %d pages of the file", at, w.pages)
	}
	list := parsePage(w.data[at*w.pageSize:])
	if !list.isFreeList(at, w.pages) {
		return own, nil, fmt.Sprintf("page %d, where it should be, holds something else", at)
	}
	own = pageRange{at, at + list.overflow}
	for id := own.first; id <= own.last; id++ {
		if w.seen[id] {
			return own, nil, fmt.Sprintf("page %d, which holds it, is in use for something else", id)
		}
	}
	ids = list.data[pageHeaderBytes : (list.overflow+1)*w.pageSize]
	count := list.count
	if count == longFreeList {
		count, ids = le.Uint64(ids), ids[8:]
	}
	if count > uint64(len(ids))/8 {
		return own, nil, fmt.Sprintf("it should have %d entries, which do not fit into its pages", count)
	}
	return own, ids[:count*8], ""
}

type pageRange struct{ first, last uint64 }

func (r pageRange) has(id uint64) bool { return id >= r.first && id <= r.last }

func (r pageRange) length() uint64 { return r.last - r.first + 1 }

// pageTally counts pages and remembers the first one.
type pageTally struct{ count, first uint64 }

func (t *pageTally) add(id uint64) {
	if t.count == 0 {
		t.first = id
	}
	t.count++
}
