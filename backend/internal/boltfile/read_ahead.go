package boltfile

import "io"

// readAhead copies the pages for a check, which mostly requests them in ascending order.
//
// In a small file, bbolt's memory map would load each page on its own; BenchmarkFile/new/verify/cold in package backend
// shows the gain. In a large file, the copies cost processor time, but a goroutine that waits for the disk in a page
// fault would keep its processor from the requests. The defragmentation in the row cloud of tests/e2e/bench shows this.
type readAhead struct {
	file io.ReaderAt
	// single limits each read to one page or, while they follow each other, to those that are prefetched for one leaf.
	// Set it if a Prefetcher loads the pages, which leaves out unneeded ones.
	single bool
	off    bool // no page is read

	buf   []byte
	first uint64 // number of the first page in buf
	pages uint64 // number of pages in buf
	used  uint64 // number of pages in buf that were requested
}

// readAheadBytes is the maximum number of bytes read at once. It is small enough for the processor's cache.
const readAheadBytes = 256 << 10

// page returns the bytes of a page, or nil if it cannot be read. The bytes are valid until the next call.
func (r *readAhead) page(id, size uint64) []byte {
	if r.off {
		return nil
	}
	if id < r.first || id >= r.first+r.pages {
		r.read(id, size)
	}
	r.used++
	if id >= r.first+r.pages {
		return nil
	}
	return r.buf[(id-r.first)*size:][:size]
}

// read fills buf, starting with page id. If at least half of the pages in buf were requested, it reads
// twice as many pages as the last time, otherwise half as many.
func (r *readAhead) read(id, size uint64) {
	want := r.pages / 2
	if r.used >= want {
		want = r.pages * 2
	}
	want = max(1, min(want, readAheadBytes/size))
	if r.single {
		want = 1
		if id == r.first+r.pages && r.used >= r.pages {
			want = leafPages
		}
	}
	if uint64(len(r.buf)) < want*size {
		r.buf = make([]byte, want*size)
	}
	n, _ := r.file.ReadAt(r.buf[:want*size], int64(id*size))
	r.first, r.pages, r.used = id, uint64(n)/size, 0
}
