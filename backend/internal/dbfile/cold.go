package dbfile

import (
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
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
	disk pace.DiskReads
}

// Load prepares the read of some keys, if the pages of the bucket's file may not be in memory.
func (c *ColdReads) Load(bucket *bolt.Bucket, file *os.File, keys ...[]byte) {
	if bucket.Tx().Size() >= boltfile.LargeBytes && c.disk.Recent() {
		for _, key := range keys {
			boltfile.LoadPath(bucket, file, key)
		}
	}
}
