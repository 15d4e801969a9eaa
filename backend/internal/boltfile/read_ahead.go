package boltfile

import "io"

// readAhead reads the pages of a small file for a check, which mostly requests them in ascending order. bbolt's memory
// map would load each page on its own, and a Prefetcher serves only large files. BenchmarkFile/new/verify/cold in
// package backend shows the gain.
type readAhead struct {
	file io.ReaderAt // nil if no page is read

	buf   []byte
	first uint64 // number of the first page in buf
	pages uint64 // number of pages in buf
	used  uint64 // number of pages in buf that were requested
}

// readAheadBytes is the maximum number of bytes read at once. It is small enough for the processor's cache.
const readAheadBytes = 256 << 10

// page returns the bytes of a page, or nil if it cannot be read. The bytes are valid until the next call.
func (r *readAhead) page(id, size uint64) []byte {
	if r.file == nil {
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
	if uint64(len(r.buf)) < want*size {
		r.buf = make([]byte, want*size)
	}
	n, _ := r.file.ReadAt(r.buf[:want*size], int64(id*size))
	r.first, r.pages, r.used = id, uint64(n)/size, 0
}
