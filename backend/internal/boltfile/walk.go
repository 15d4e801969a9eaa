package boltfile

import (
	"context"
	"os"

	"github.com/upkeep-kv/upkeep/internal/simdisk"
)

// Walk is the result of a successful check of all pages of a file. It records which pages are free.
type Walk struct {
	state boltMeta
	free  []pageRange
	// partial is set by CheckSealed. The free pages are then in the stored list.
	partial bool
}

// IsPartial reports whether w is the result of a check that has left out pages. w may be nil.
func IsPartial(w *Walk) bool { return w != nil && w.partial }

// listedPages is the minimum size, in pages, of a file that gets a stored free list when it is opened.
// Without this list, bbolt would read the file three times to build one, which takes a second for
// every 300,000 pages.
const listedPages = 4096

// result returns the Walk. It may be called only after a complete check that found no problems.
func (w *Walker) result() *Walk {
	found := &Walk{state: w.boltMeta}
	for id := uint64(MetaPages); id < w.pages; id++ {
		if w.seen[id] {
			continue
		}
		from := id
		for id+1 < w.pages && !w.seen[id+1] {
			id++
		}
		found.free = append(found.free, pageRange{from, id})
	}
	return found
}

// ListFree prepares a file that another program may have written. It checks the pages, unless
// walked is the result of an earlier check and the file has not changed since. If the file contains a
// free list, ListFree replaces it, unless a seal has confirmed it.
func ListFree(f *os.File, walked *Walk, noSync bool) error {
	known := false
	var err error
	if walked != nil {
		known, err = walked.holds(f)
	}
	if err == nil && !known {
		walked, err = Check(context.Background(), f)
	}
	if err != nil || walked.partial {
		return err
	}
	return walked.listFree(f, noSync)
}

// holds reports whether the file is still in the state that was checked.
func (w *Walk) holds(f *os.File) (bool, error) {
	data, err := mapFile(f)
	if err != nil {
		return false, err
	}
	m := newestMeta(data)
	return m != nil && *m == w.state, munmap(data)
}

// listFree writes the free list to the file, so that bbolt need not build it. The list is stored in
// free pages, or after the last page. It is durable before a meta page refers to it. The caller
// must hold the lock of the file. If the list cannot be written, for example because the disk is
// full, the file has no free list, and bbolt builds one.
func (w *Walk) listFree(f *os.File, noSync bool) error {
	// The Walk counts the pages of an existing free list as free, so nothing may refer to that list any more.
	if err := ForgetFreeList(f); err != nil || w.state.pages < listedPages {
		return err
	}
	sync := func() error { return simdisk.Sync(f, (*os.File).Sync) }
	if noSync {
		sync = func() error { return nil }
	}
	if w.state.freeList != noFreeList {
		if err := sync(); err != nil {
			return err
		}
	}
	own, list := w.freeList()
	if _, err := f.WriteAt(list, int64(own.first*w.state.pageSize)); err != nil {
		return nil
	}
	if err := sync(); err != nil {
		return nil
	}
	return renewMeta(f, func(m *boltMeta) { m.freeList, m.pages = own.first, max(m.pages, own.last+1) })
}

// freeList returns the pages in which to store the free list, and the encoded list of all other free pages.
func (w *Walk) freeList() (own pageRange, list []byte) {
	free := uint64(0)
	for _, r := range w.free {
		free += r.length()
	}
	need := (pageHeaderBytes + 8*(free+1) + w.state.pageSize - 1) / w.state.pageSize
	own = pageRange{w.state.pages, w.state.pages + need - 1}
	for _, r := range w.free {
		if r.length() >= need {
			own = pageRange{r.first, r.first + need - 1}
			free -= need
			break
		}
	}
	list = make([]byte, pageHeaderBytes, need*w.state.pageSize)
	page{id: own.first, flags: flagFreelist, count: min(free, longFreeList), overflow: need - 1, data: list}.putHeader()
	if free >= longFreeList {
		list = le.AppendUint64(list, free)
	}
	for _, r := range w.free {
		for id := r.first; id <= r.last; id++ {
			if !own.has(id) {
				list = le.AppendUint64(list, id)
			}
		}
	}
	return own, list[:cap(list)]
}
