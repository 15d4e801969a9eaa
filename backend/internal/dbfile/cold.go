package dbfile

import (
	"os"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// ColdReads keeps reads that need the disk from delaying other requests.
//
// Go does not notice a page fault, so a goroutine that waits for a page of the memory map keeps its processor. On a
// busy disk, two such reads can stop a member with two processors, including its writes. A goroutine that waits in a
// system call gives its processor away. A read therefore first loads its pages through the file descriptor. This takes
// several times as long as a read from memory, so it happens only while the process reads from a disk.
//
// BenchmarkFile/large/get/cold in package backend counts the page faults that remain.
type ColdReads struct {
	next   atomic.Int64 // the time of the next sample, in Unix nanoseconds
	blocks atomic.Int64 // the result of blocksRead at the last sample
	cold   atomic.Bool  // set if that result differed from the one before
}

const coldSampleInterval = time.Second

// Load prepares the read of some keys, if the pages of the bucket's file may not be in memory.
func (c *ColdReads) Load(bucket *bolt.Bucket, file *os.File, keys ...[]byte) {
	if bucket.Tx().Size() >= boltfile.LargeBytes && c.isCold(blocksRead) {
		for _, key := range keys {
			boltfile.LoadPath(bucket, file, key)
		}
	}
}

// isCold reports whether the result of count has changed between its last two samples.
func (c *ColdReads) isCold(count func() int64) bool {
	next := c.next.Load() // first, or a concurrent sample would look like a clock that was set back
	now := time.Now().UnixNano()
	due := now >= next || now < next-int64(coldSampleInterval) // the clock may have been set back
	if due && c.next.CompareAndSwap(next, now+int64(coldSampleInterval)) {
		blocks := count()
		c.cold.Store(c.blocks.Swap(blocks) != blocks)
	}
	return c.cold.Load()
}
