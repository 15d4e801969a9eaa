package backend

import (
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// coldReads keeps reads that need the disk from delaying other requests.
//
// Go does not notice a page fault, so a goroutine that waits for a page of the memory map keeps its processor. On a
// busy disk, two such reads can stop a member with two processors, including its writes. A goroutine that waits in a
// system call gives its processor away. A read therefore first loads its pages through the file descriptor. This takes
// several times as long as a read from memory, so it happens only while the process reads from a disk.
type coldReads struct {
	next   atomic.Int64 // the time of the next sample, in Unix nanoseconds
	blocks atomic.Int64 // the result of blocksRead at the last sample
	cold   atomic.Bool  // set if that result differed from the one before
}

const coldSampleInterval = time.Second

// load prepares a read of a key in the bucket Key, if the pages of the file may not be in memory.
func (c *coldReads) load(s *sharedTx, key []byte) {
	if s.tx.Size() >= LargeBytes && c.isCold(blocksRead) {
		boltfile.LoadPath(s.buckets[schema.Key], s.file, key)
	}
}

// isCold reports whether the result of count has changed between its last two samples.
func (c *coldReads) isCold(count func() int64) bool {
	next := c.next.Load() // first, or a concurrent sample would look like a clock that was set back
	now := time.Now().UnixNano()
	due := now >= next || now < next-int64(coldSampleInterval) // the clock may have been set back
	if due && c.next.CompareAndSwap(next, now+int64(coldSampleInterval)) {
		blocks := count()
		c.cold.Store(c.blocks.Swap(blocks) != blocks)
	}
	return c.cold.Load()
}
