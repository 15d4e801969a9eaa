package mvcc

import (
	"fmt"
	"math"

	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// This file keeps a read within RangeOptions.MaxBytes, and tells the caller how much memory it would need.

// exceeds reports whether bytes is more memory than the read may take.
func (o *RangeOptions) exceeds(bytes int64) bool { return o.MaxBytes > 0 && bytes > o.MaxBytes }

// TooLargeError is returned by a read whose pairs take more than RangeOptions.MaxBytes.
type TooLargeError struct {
	// Estimate is the approximate size of the whole result in bytes. It is based on the pairs that were read.
	Estimate int64
	// Unfinished is set if a search has stopped because of Briefly. Estimate is then merely twice the limit.
	Unfinished bool
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("mvcc: the range needs about %d bytes of memory, which is more than allowed", e.Estimate)
}

// sizeOf returns the memory that a read of the change f would take, for RangeOptions.SizeOnly.
func (s *Store) sizeOf(f *index.Found) int64 {
	view := s.backend.View()
	defer view.Close()
	var key [revision.Len]byte
	return pairBytes + int64(len(view.Get(revision.AppendKey(key[:0], f.Rev, false))))
}

// usualPairBytes is a common size of small pairs.
const usualPairBytes = 256

// keysPerChunk returns the number of keys that a walk reads at once. Under a small limit, these are only a few, so that
// it notices early that the result is too large.
func (o *RangeOptions) keysPerChunk() int64 {
	if o.MaxBytes > 0 {
		return min(chunkKeys, o.MaxBytes/usualPairBytes+1)
	}
	return chunkKeys
}

// A read that is too large extrapolates from its pairs. If the later values are larger, its next attempt fails too,
// after much more work. So if at most exactEstimateFactor keys are left for each one that it has read, it sums up their
// sizes in the index, which takes about as long as the read has taken.
const exactEstimateFactor = 16

// tooLarge returns the error of a walk that has stopped after taken pairs, which need takenBytes. span has the other
// keys, and overhead is that of Store.walk.
func (s *Store) tooLarge(
	span index.Span, rev int64, opt RangeOptions, taken, takenBytes, overhead int64, buf *buffer,
) *TooLargeError {
	left := int64(math.MaxInt64)
	if opt.Limit > 0 {
		left = opt.Limit - taken
	}
	left = s.index.CountUpTo(span, rev, left)
	rest := int64(float64(takenBytes) / float64(taken) * float64(left))
	if opt.SizeOnly || (!opt.KeysOnly && left <= exactEstimateFactor*taken) {
		rest = s.bytesOf(span, rev, left, opt.KeysOnly, buf) + left*overhead
	}
	return &TooLargeError{Estimate: takenBytes + rest}
}

// bytesOf returns the encoded size of the first n pairs in a span, or the size of their keys.
func (s *Store) bytesOf(span index.Span, rev, n int64, keysOnly bool, buf *buffer) (bytes int64) {
	for n > 0 && !span.Done() {
		buf.found, buf.keys = s.index.Peek(buf.found[:0], buf.keys[:0], &span, rev)
		for i := range min(n, int64(len(buf.found))) {
			bytes += loadedBytes(&buf.found[i], keysOnly) - pairBytes
		}
		n -= int64(len(buf.found))
	}
	return bytes
}
