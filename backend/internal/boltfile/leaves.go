package boltfile

import (
	"iter"
	"slices"
)

const (
	// stableKeys is the number of keys up to which bbolt never splits a leaf. It splits any other leaf of more than one
	// page as soon as it writes the leaf again, and the parts may need far more pages than the whole.
	stableKeys = 4
	// A leaf of mostLeafPages gets no further key, because bbolt rewrites the whole leaf when it loses one.
	mostLeafPages = 8
)

// leaves divides consecutive pairs of the given sizes into leaves, and yields the number of pairs and of pages in each.
//
// It uses only leaves that bbolt keeps as they are: those of one page, and those of at most stableKeys keys. It also
// avoids neighbors that would need more pages after a deletion. Within these rules, it looks for the fewest pages. For
// example, pairs of 2.1 KiB get two pages for three of them, and pairs of 2.9 KiB three pages for four. bbolt itself
// would give each pair a page.
func leaves(sizes []int, pageSize int) iter.Seq2[int, int] {
	type choice struct{ pairs, pages, allPages int }
	best := make([]choice, len(sizes)+1) // best[i] is the first leaf in the best division of sizes[i:]
	end, onPage := len(sizes), pageHeaderBytes
	for i := len(sizes) - 1; i >= 0; i-- {
		for onPage += sizes[i]; onPage >= pageSize; end-- { // until sizes[i:end] fit into one page
			onPage -= sizes[end-1]
		}
		if end > i {
			best[i] = choice{pairs: end - i, pages: 1, allPages: 1 + best[end].allPages}
		}
		size, pages := pageHeaderBytes, 1
		for n := 1; n <= stableKeys && i+n <= len(sizes) && pages < mostLeafPages; n++ {
			if size += sizes[i+n-1]; size > pages*pageSize { // spares small pairs a slow division
				pages = pagesOf(size, pageSize)
			}
			next := best[i+n]
			if best[i].pairs > 0 && pages+next.allPages >= best[i].allPages {
				continue
			}
			if n < stableKeys || pagesAfterMerge(sizes[i:i+n+next.pairs], pageSize) <= pages+next.pages {
				best[i] = choice{pairs: n, pages: pages, allPages: pages + next.allPages}
			}
		}
	}
	return func(yield func(pairs, pages int) bool) {
		for i := 0; i < len(sizes) && yield(best[i].pairs, best[i].pages); {
			i += best[i].pairs
		}
	}
}

// pagesAfterMerge returns the pages that a leaf of stableKeys and the next leaf need, if the latter loses all its pairs
// but the largest. bbolt merges such a leaf into the previous one, and splits the result after its second key. sizes
// has the pairs of both leaves. The result is 0 if the next leaf has no pair to lose.
func pagesAfterMerge(sizes []int, pageSize int) int {
	if len(sizes) < stableKeys+2 {
		return 0
	}
	first := pageHeaderBytes + sizes[0] + sizes[1]
	second := pageHeaderBytes + sizes[2] + sizes[3] + slices.Max(sizes[stableKeys:])
	return pagesOf(first, pageSize) + pagesOf(second, pageSize)
}

func pagesOf(size, pageSize int) int { return (size + pageSize - 1) / pageSize }

// PairBytes returns the space that a key and a value of the given lengths take in a leaf.
func PairBytes(key, value int) int { return elementBytes + key + value }
