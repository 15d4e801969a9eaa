package pace

import (
	"sync/atomic"
	"time"
)

// DiskReads observes whether this process reads from a disk, as it does if its database is not in memory. The zero
// value is ready for use.
type DiskReads struct {
	next    atomic.Int64 // the time of the next sample, in Unix nanoseconds
	blocks  atomic.Int64 // the result of blocksRead at the last sample
	changed atomic.Bool  // set if that result differed from the one before
}

const diskSampleInterval = time.Second

// Recent reports whether the process has read from a disk between the last two samples. It takes at most one sample per
// second.
func (d *DiskReads) Recent() bool { return d.recent(blocksRead) }

func (d *DiskReads) recent(count func() int64) bool {
	next := d.next.Load() // first, or a concurrent sample would look like a clock that was set back
	now := time.Now().UnixNano()
	due := now >= next || now < next-int64(diskSampleInterval) // the clock may have been set back
	if due && d.next.CompareAndSwap(next, now+int64(diskSampleInterval)) {
		blocks := count()
		d.changed.Store(d.blocks.Swap(blocks) != blocks)
	}
	return d.changed.Load()
}
