package dbfile

import (
	"slices"
	"testing"
)

const testPage = 4096

// pagesRead records which pages are read.
type pagesRead struct{ calls [][2]int64 }

func (r *pagesRead) ReadAt(p []byte, at int64) (int, error) {
	r.calls = append(r.calls, [2]int64{at / testPage, (at + int64(len(p))) / testPage})
	return len(p), nil
}

func (r *pagesRead) has(page int64) bool {
	for _, c := range slices.Backward(r.calls) { // usually one of the last calls has read it
		if c[0] <= page && page < c[1] {
			return true
		}
	}
	return false
}

// TestWarmer checks that pages are read ahead if the scan passes them in order. This must take few
// calls, and read each page only once. If the scan jumps between pages, none must be read ahead.
func TestWarmer(t *testing.T) {
	for _, c := range []struct {
		name   string
		values bool
		pages  func(n uint64) (first, last uint64) // of the n-th key
		// cold is the maximum number of keys that the scan may reach before their first page has
		// been read.
		cold int
		// calls is the maximum number of reads.
		calls int
	}{
		{"leaves in order", false, func(n uint64) (uint64, uint64) { return 100 + n, 100 + n }, leastRun + 1, 25},
		{"with branches between", false, func(n uint64) (uint64, uint64) { return 100 + n + n/50, 100 + n + n/50 }, leastRun + 1, 25},
		{"scattered", true, func(n uint64) (uint64, uint64) { n = 10 + n*7919%100_000*10; return n, n }, 1000, 0},
		{"backwards", true, func(n uint64) (uint64, uint64) { return 5000 - n, 5000 - n }, 1000, 0},
		{"large values that the scan does not read completely", false, func(n uint64) (uint64, uint64) { return 100 + 257*n, 356 + 257*n }, 1000, 0},
		{"large values", true, func(n uint64) (uint64, uint64) { return 100 + 257*n, 356 + 257*n }, 2, 5000},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := &pagesRead{}
			w := &warmer{file: file, pageSize: testPage, pages: 1 << 20, values: c.values}
			cold := 0
			for n := range uint64(1000) {
				first, last := c.pages(n)
				if !file.has(int64(first)) {
					cold++
				}
				w.passPages(first, last)
				for page := first + 1; c.values && page <= last; page++ {
					if !file.has(int64(page)) {
						t.Fatalf("key %d: page %d of its value was not read before", n, page)
					}
				}
			}
			if cold > c.cold || len(file.calls) > c.calls {
				t.Errorf("%d pages were not read before the scan reached them, and there were %d reads; want at most %d and %d",
					cold, len(file.calls), c.cold, c.calls)
			}
			slices.SortFunc(file.calls, func(a, b [2]int64) int { return int(a[0] - b[0]) })
			for i, call := range file.calls[min(1, len(file.calls)):] {
				if call[0] < file.calls[i][1] {
					t.Fatalf("%v and %v overlap", file.calls[i], call)
				}
			}
		})
	}
}
