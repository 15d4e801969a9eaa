package watch

import (
	"math/bits"
	"sync"
)

// ring is a queue of entries in a circular buffer that grows as needed.
type ring struct {
	buf   []entry // length is 0 or a power of two
	head  int
	count int
}

// spare[i] contains empty buffers for 2^i entries, as *[]entry. The queue of a busy stream grows and is trimmed again with every burst of
// events. New buffers for each burst would be most of a member's garbage. A ring takes only the size that it needs, because the ring of a stream
// that does not read keeps its buffer.
var spare [bits.UintSize]sync.Pool

func spareOf(size int) *sync.Pool { return &spare[bits.TrailingZeros(uint(size))] }

func (r *ring) len() int { return r.count }

func (r *ring) push(e entry) {
	if r.count == len(r.buf) {
		r.grow()
	}
	r.buf[(r.head+r.count)&(len(r.buf)-1)] = e
	r.count++
}

func (r *ring) grow() {
	size := max(4, 2*len(r.buf))
	grown, ok := spareOf(size).Get().(*[]entry)
	if !ok {
		grown = new(make([]entry, size))
	}
	n := copy(*grown, r.buf[r.head:])
	copy((*grown)[n:], r.buf[:r.head])
	r.buf, *grown, r.head = *grown, r.buf, 0
	if old := *grown; old != nil {
		clear(old)
		spareOf(len(old)).Put(grown)
	}
}

func (r *ring) pop() (e entry, ok bool) {
	if r.count == 0 {
		return entry{}, false
	}
	e, r.buf[r.head] = r.buf[r.head], entry{}
	r.head = (r.head + 1) & (len(r.buf) - 1)
	r.count--
	return e, true
}

// trim releases the buffer of an empty ring if the buffer has room for more than keep entries.
func (r *ring) trim(keep int) {
	if r.count == 0 && len(r.buf) > keep {
		spareOf(len(r.buf)).Put(new(r.buf))
		r.buf, r.head = nil, 0
	}
}
