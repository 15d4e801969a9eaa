package mvcc

import "math/bits"

// sizeClasses is a histogram of sizes, with one class for each power of two. It bounds the size of a selection whose
// candidates are too many to keep.
type sizeClasses [64]struct{ count, sum, largest int64 }

func (c *sizeClasses) add(size int64) {
	class := &c[bits.Len64(uint64(size))]
	class.count++
	class.sum += size
	class.largest = max(class.largest, size)
}

// mostOf returns an upper bound for the sum of any n sizes. It is less than twice the sum of the n largest ones.
func (c *sizeClasses) mostOf(n int64) (sum int64) {
	for i := len(c) - 1; i >= 0 && n > 0; i-- {
		taken := min(n, c[i].count)
		sum += min(taken*c[i].largest, c[i].sum)
		n -= taken
	}
	return sum
}
