package dbfile

import (
	"io"
	"os"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// warmer reads pages through the file before a scan reads them through the memory map. A page that
// is not in memory would otherwise be loaded on its own, by a page fault. That takes ten times as
// long per byte. Go's scheduler does not notice page faults, so no other goroutine can use the
// processor meanwhile.
// BenchmarkFile/new/hash/cold in package backend shows the gain.
type warmer struct {
	file     io.ReaderAt
	base     uintptr // address of the memory map, 0 if there is none
	pageSize uint64
	pages    uint64 // number of pages in the file
	values   bool   // the scan reads whole values, not only their first bytes

	last uint64 // the latest page that the scan has reached
	run  uint64 // number of consecutive pages that the scan has just passed
	end  uint64 // the first page after those that were read ahead
	buf  []byte

	// The bytes in [cachedFrom, cachedTo) of the file were in memory when the warmer last asked.
	cachedFrom, cachedTo uint64

	// reach is set if a Prefetcher loads the leaves. The warmer then reads only large values.
	reach func(key []byte)
}

const (
	// leastRun is the number of consecutive pages after which the warmer starts to read ahead.
	leastRun = 8
	// warmerBytes is the maximum number of bytes read at once.
	warmerBytes = 256 << 10
	// nearPages is the distance up to which two pages count as consecutive. Branches and the pages
	// of small buckets may lie between the leaves.
	nearPages = 4
)

// ReadAhead says how a scan loads its pages.
type ReadAhead struct {
	File   *os.File             // the file of the bucket; if it is nil, nothing is read ahead
	Values bool                 // the scan reads whole values, not only their first bytes
	Leaves *boltfile.Prefetcher // for a long scan; may be nil
}

// newWarmer returns a warmer for a scan of a bucket.
func newWarmer(bucket *bolt.Bucket, ahead ReadAhead) warmer {
	if ahead.File == nil {
		return warmer{}
	}
	info, size := bucket.Tx().DB().Info(), uint64(bucket.Tx().Size())
	w := warmer{file: ahead.File, base: info.Data, pageSize: uint64(info.PageSize), values: ahead.Values}
	w.pages = size / w.pageSize
	if ahead.Leaves != nil && size >= boltfile.LargeBytes {
		w.reach = func(key []byte) { ahead.Leaves.Reach(bucket, ahead.File, key) }
	}
	return w
}

// pass must be called with each key and value that a scan reaches, before the scan reads the value.
func (w *warmer) pass(k, v []byte) {
	if w.file == nil {
		return
	}
	if w.reach != nil {
		w.reach(k)
		if len(v) < int(w.pageSize) {
			return
		}
	}
	first := uint64(uintptr(unsafe.Pointer(unsafe.SliceData(k)))-w.base) / w.pageSize
	if first == w.last && len(v) < int(w.pageSize) {
		return
	}
	last := first
	if len(v) > 0 {
		last = uint64(uintptr(unsafe.Pointer(&v[len(v)-1]))-w.base) / w.pageSize
	}
	w.passPages(first, last)
}

func (w *warmer) passPages(first, last uint64) {
	// If the address is not in the memory map, bbolt has copied the element to the heap, and there
	// is nothing to read ahead.
	if last >= w.pages || last == w.last {
		return
	}
	// The scan does not read all pages of this large value. The next values are probably large, too, so
	// do not read ahead.
	if !w.values && last > first+1 {
		w.last, w.run, w.end = last, 0, 0
		return
	}
	if first-w.last <= nearPages {
		w.run += last - w.last
	} else {
		// The scan has skipped pages or moved backwards. In the second case, the unsigned difference is
		// very large.
		w.run, w.end = 0, 0
	}
	w.last = last
	from, to := max(first+1, w.end), last+1
	if w.run >= leastRun {
		to++ // because a scan reads the start of the next page before it calls pass
	}
	if to <= from {
		return
	}
	if w.run >= leastRun {
		to = max(to, from+min(w.run, warmerBytes/w.pageSize))
	}
	w.read(from, min(to, w.pages))
}

// read loads the pages in [from, to) into the kernel's page cache by reading them and discarding
// the bytes. It skips pages that are already in memory.
func (w *warmer) read(from, to uint64) {
	w.end = max(w.end, to)
	for at, end := from*w.pageSize, to*w.pageSize; at < end; at += warmerBytes {
		size := min(warmerBytes, end-at)
		if w.inMemory(at, size) {
			continue
		}
		if w.buf == nil {
			w.buf = make([]byte, warmerBytes)
		}
		if _, err := w.file.ReadAt(w.buf[:size], int64(at)); err != nil {
			return // the scan will get the same error
		}
	}
}

// inMemory reports whether a part of the file is in the page cache. It also asks about the bytes after this part, where
// the next values probably are, because a system call for each value would take a tenth of the time of a hash.
func (w *warmer) inMemory(at, size uint64) bool {
	if w.base != 0 && (at < w.cachedFrom || at+size > w.cachedTo) {
		window := min(warmerBytes, w.pages*w.pageSize-at)
		w.cachedFrom = at
		w.cachedTo = at + uint64(bytesInMemory(w.base+uintptr(at), uintptr(window)))
	}
	return w.cachedFrom <= at && at+size <= w.cachedTo
}
