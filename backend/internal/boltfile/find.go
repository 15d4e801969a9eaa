package boltfile

import (
	"bytes"
	"runtime"

	bolt "go.etcd.io/bbolt"
)

// A search for one key in a large file spends most of its time on cache misses: at each page, at each key that it
// compares, and at the value. Each address depends on the previous read, so the processor waits for them one by one.
// The searches for different keys are independent, though. FindAll therefore advances a group of them in step, and
// touches the memory of each step in a short loop. The processor overlaps the misses in such a loop.
const (
	groupKeys      = 32
	cacheLineBytes = 64
	// touchedBytes is the part of a value that is touched. The processor reads further ahead by itself.
	touchedBytes = 1024
)

// FindAll sets values[i] to the value of keys[i] in a bucket of a read transaction. The values are part of the memory
// map, whose faults the caller must catch.
//
// FindAll is only a shortcut. It sets a value to nil if the key is missing, if a page looks corrupt, or if the bucket
// is inline. The caller must ask bbolt for these keys.
//
// BenchmarkPage/random in package mvcc shows the gain.
func FindAll(bucket *bolt.Bucket, keys, values [][]byte) {
	clear(values)
	tx := bucket.Tx()
	tree := mappedTree{Mapped(tx.DB(), tx.Size()), uint64(tx.DB().Info().PageSize), uint64(bucket.Root())}
	for from := 0; from < len(keys); from += groupKeys {
		to := min(from+groupKeys, len(keys))
		tree.findGroup(keys[from:to], values[from:to])
	}
}

// mappedTree is the tree of a bucket in the memory map.
type mappedTree struct {
	file           []byte
	pageSize, root uint64
}

// search is the state of the search for one key.
type search struct {
	id   uint64 // the page that the search has reached
	page page
	// The last element whose key is not above the wanted one is in [low,high). If there is none, low stays 0.
	low, high uint64
	middle    []byte // the key between low and high
}

// findGroup is FindAll for at most groupKeys keys. All leaves have the same depth, so the searches reach them together.
func (t *mappedTree) findGroup(keys, values [][]byte) {
	var all [groupKeys]search
	group := all[:len(keys)]
	for i := range group {
		group[i].id = t.root
	}
	for range maxDepth {
		if !t.open(group) || !bisect(group, keys) {
			return
		}
		if group[0].page.flags == flagLeaf {
			takeValues(group, keys, values)
			return
		}
		for i := range group {
			group[i].id = group[i].page.element(group[i].low).child
		}
	}
}

// open decodes the page of each search. It reports whether these are all branches or all leaves, and have elements.
func (t *mappedTree) open(group []search) bool {
	count := uint64(len(t.file)) / t.pageSize
	var touched byte
	for i := range group {
		id := group[i].id
		if id < MetaPages || id >= count {
			return false
		}
		touched += t.file[id*t.pageSize] + t.file[id*t.pageSize+cacheLineBytes]
	}
	runtime.KeepAlive(touched)
	for i := range group {
		s, pg := &group[i], &group[i].page
		*pg = parsePage(t.file[s.id*t.pageSize:])
		if pg.treeProblem(s.id, count) != "" || pg.flags != group[0].page.flags {
			return false
		}
		pg.data = pg.data[:(pg.overflow+1)*t.pageSize]
		if pg.count == 0 || pg.elementsEnd() > uint64(len(pg.data)) {
			return false
		}
		s.low, s.high = 0, pg.count
	}
	return true
}

// bisect narrows each search down to one element of its page. It returns false if an element is corrupt.
func bisect(group []search, keys [][]byte) (ok bool) {
	for undecided := true; undecided; {
		var touched byte
		for i := range group {
			touched += group[i].page.data[pageHeaderBytes+(group[i].low+group[i].high)/2*elementBytes]
		}
		for i := range group {
			s := &group[i]
			if s.middle, _, ok = s.page.pair((s.low + s.high) / 2); !ok || len(s.middle) == 0 {
				return false
			}
		}
		for i := range group {
			touched += group[i].middle[0] + group[i].middle[len(group[i].middle)-1]
		}
		runtime.KeepAlive(touched)
		undecided = false
		for i := range group {
			s := &group[i]
			if at := (s.low + s.high) / 2; at > s.low && bytes.Compare(s.middle, keys[i]) > 0 {
				s.high = at
			} else {
				s.low = at
			}
			undecided = undecided || s.high-s.low > 1
		}
	}
	return true
}

// takeValues sets the values of the searches that have found their key in a leaf.
func takeValues(group []search, keys, values [][]byte) {
	for i := range group {
		leaf, at := &group[i].page, group[i].low
		if key, value, ok := leaf.pair(at); ok && bytes.Equal(key, keys[i]) && !leaf.isBucket(at) {
			values[i] = value[:len(value):len(value)]
		}
	}
	var touched byte
	for _, value := range values {
		for at := 0; at < min(len(value), touchedBytes); at += cacheLineBytes {
			touched += value[at]
		}
		if len(value) > 0 {
			touched += value[len(value)-1] // so that the caller catches the fault if the file ends before the value
		}
	}
	runtime.KeepAlive(touched)
}
