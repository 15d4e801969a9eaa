package boltfile

import (
	"bytes"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"
)

// LargeBytes is the size from which a file is not expected to be in memory.
const LargeBytes = 128 << 20

const (
	// The first window has firstLeaves leaves, and each further one twice as many, up to mostLeaves.
	firstLeaves, mostLeaves = 256, 8192
	// leafPages is the number of pages that are read for each leaf, because a branch does not say how long it is.
	leafPages = 3
	// gapPages is the largest gap that is read in order to save an operation. A basic cloud volume reads ten pages in
	// the time of one operation.
	gapPages = 7
	// A request that needs the disk waits for the reads in flight. They have at most runPages pages together, and there
	// are at most runsInFlight of them. Either takes a basic cloud volume 2 ms.
	runPages, runsInFlight = 64, 6
)

// Prefetcher loads leaves into the kernel's page cache, shortly before a scan reaches them.
//
// A scan visits the leaves in the order of their keys. But bbolt writes a leaf to any free page, so the scan would need
// one operation of the disk for each leaf, and a disk that reads 125 MB/s would deliver a tenth of that. Leaves with
// similar keys were written at similar times, though, and many of them are close to each other. The Prefetcher finds a
// window of some thousand leaves in the branches, and reads them in the order of the file, with one operation for
// each group of neighbors. It loads the next window while the scan works on the current one.
//
// It only affects the speed, so it ignores errors, and the scan may change to another transaction at any time. The zero
// value is ready to use, by one goroutine.
//
// BenchmarkFile/large/hash/cold in package backend shows the gain.
type Prefetcher struct {
	// Wanted, if set, reports whether the scan needs a key in [low,high). A nil high means no upper bound.
	Wanted func(low, high []byte) bool

	// The window that was started last has the keys in [from,until). until is nil at the end of the tree.
	from, until []byte
	leaves      int  // size of the last window
	ended       bool // no window follows
	loading     sync.WaitGroup
	closed      atomic.Bool
}

// Reach must be called with the keys of a scan, in ascending order. It may wait for the disk. file is the file of the
// bucket.
func (p *Prefetcher) Reach(bucket *bolt.Bucket, file *os.File, key []byte) {
	if p.due(key) {
		p.advance(newPages(bucket.Tx(), file), file, uint64(bucket.Root()), key)
	}
}

func (p *Prefetcher) due(key []byte) bool { return !p.ended && bytes.Compare(key, p.from) >= 0 }

// advance waits until the window with the key is loaded, and starts the next one.
func (p *Prefetcher) advance(tree *pages, file *os.File, root uint64, key []byte) {
	if root == 0 || tree.count*tree.size < LargeBytes {
		p.ended = true
		return
	}
	if p.leaves == 0 || p.until != nil && bytes.Compare(key, p.until) >= 0 {
		p.start(tree, file, root, key)
	}
	if p.until == nil {
		p.loading.Wait()
		p.ended = true
		return
	}
	p.start(tree, file, root, p.until)
}

// start plans the window that begins at a key, waits for the previous one, and starts to load the new one.
func (p *Prefetcher) start(tree *pages, file *os.File, root uint64, from []byte) {
	p.from = bytes.Clone(from)
	p.leaves = min(max(2*p.leaves, firstLeaves), mostLeaves)
	leaves := listLeaves(tree, root, from, p.leaves+1, p.Wanted)
	memory := debug.SetMemoryLimit(-1) // a negative argument only reads the limit
	runs, until := planWindow(leaves, p.leaves, windowBytes(memory)/tree.size)
	p.until = until
	p.loading.Wait()
	p.loading.Go(func() {
		for len(runs) > 0 && !p.closed.Load() {
			n := inFlight(runs)
			if load(file, runs[:n], tree.size) != nil {
				return
			}
			runs = runs[n:]
		}
	})
}

// windowBytes returns how much a window may read in a process with the given limit of memory. A comparison of two files
// has four windows at a time. If they do not fit into the page cache, their pages are dropped before they are used.
func windowBytes(memory int64) uint64 { return uint64(min(memory/16, 64<<20)) }

// inFlight returns how many of the first runs may be read at once.
func inFlight(runs []pageRange) (n int) {
	pages := uint64(0)
	for ; n < min(len(runs), runsInFlight); n++ {
		pages += runs[n].length()
		if pages > runPages {
			break
		}
	}
	return n
}

// Close ends the loading.
func (p *Prefetcher) Close() {
	p.closed.Store(true)
	p.loading.Wait()
}

// planWindow returns the reads for up to n of the first leaves, and the key of the leaf after them, if there is one.
// It takes fewer leaves if they need more than the given number of pages.
func planWindow(leaves []leafRef, n int, pages uint64) (runs []pageRange, until []byte) {
	for n = min(n, len(leaves)); ; n /= 2 {
		runs = runsOf(leaves[:n])
		total := uint64(0)
		for _, run := range runs {
			total += run.length()
		}
		if total <= pages || n == 1 {
			break
		}
	}
	if n < len(leaves) {
		until = leaves[n].low
	}
	return runs, until
}

// runsOf returns the ranges of pages that cover the leaves, in ascending order.
func runsOf(leaves []leafRef) (runs []pageRange) {
	ids := make([]uint64, len(leaves))
	for i, leaf := range leaves {
		ids[i] = leaf.id
	}
	slices.Sort(ids)
	for _, id := range ids {
		last := id + leafPages - 1
		if n := len(runs) - 1; n >= 0 && id <= runs[n].last+1+gapPages && last-runs[n].first < runPages {
			runs[n].last = last
			continue
		}
		runs = append(runs, pageRange{id, last})
	}
	return runs
}
