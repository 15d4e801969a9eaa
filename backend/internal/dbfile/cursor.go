package dbfile

import (
	"bytes"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// Scan calls fn for the pairs of a bucket in [start,end). A nil end means no upper bound, and a nil bucket is empty.
func Scan(bucket *bolt.Bucket, ahead ReadAhead, start, end []byte, fn func(k, v []byte) error) error {
	if bucket == nil {
		return nil
	}
	warm := newWarmer(bucket, ahead)
	c := bucket.Cursor()
	for k, v := c.Seek(start); k != nil && isBefore(k, end); k, v = c.Next() {
		warm.pass(k, v)
		if err := fn(k, v); err != nil {
			return err
		}
	}
	return nil
}

func isBefore(key, end []byte) bool { return end == nil || string(key) < string(end) }

// keyOverhead is what a pair costs of a budget besides its bytes. Otherwise, a chunk of many small pairs would take too
// long.
const keyOverhead = 64

// Cursor scans a bucket in chunks, and reads ahead. Each chunk may use another transaction, so that a long scan does
// not keep bbolt from reusing pages. This is one chunk:
//
//	for c.Resume(bucket, file, budget); c.InChunk(); c.Next() {
//		use(c.Key, c.Value)
//	}
//
// Only Next passes a pair. So if the loop is left early, the next chunk begins with the same pair. The zero value is at
// the start of a bucket. The caller must call Close.
type Cursor struct {
	// End, if it is not nil, is the key before which the scan ends. It may rise between two chunks.
	End []byte
	// Prefetched is set if the caller has already loaded the leaves.
	Prefetched bool

	Key, Value []byte // the current pair, valid while its transaction is open; nil at the end
	Budget     int    // the bytes that are left for this chunk

	last   []byte
	bytes  int64
	pairs  *bolt.Cursor
	warm   warmer
	leaves boltfile.Prefetcher
}

// Resume begins a chunk of about budget bytes, after the last pair that was passed. file is the file of the bucket, or
// nil if reading ahead is not worthwhile.
func (c *Cursor) Resume(bucket *bolt.Bucket, file *os.File, budget int) {
	ahead := ReadAhead{File: file, Values: true}
	if !c.Prefetched {
		ahead.Leaves = &c.leaves
	}
	c.pairs, c.warm, c.Budget = bucket.Cursor(), newWarmer(bucket, ahead), budget
	if c.last == nil {
		c.arrive(c.pairs.First())
		return
	}
	k, v := c.pairs.Seek(c.last)
	if bytes.Equal(k, c.last) {
		k, v = c.pairs.Next()
	}
	c.arrive(k, v)
}

// Next passes the current pair.
func (c *Cursor) Next() {
	size := len(c.Key) + len(c.Value)
	c.last = append(c.last[:0], c.Key...)
	c.bytes += int64(size)
	c.Budget -= size + keyOverhead
	c.arrive(c.pairs.Next())
}

func (c *Cursor) arrive(k, v []byte) {
	if k == nil || !isBefore(k, c.End) {
		c.Key, c.Value = nil, nil
		return
	}
	c.Key, c.Value = k, v
	c.warm.pass(k, v)
}

// InChunk reports whether there is a current pair, and budget left for it.
func (c *Cursor) InChunk() bool { return c.Key != nil && c.Budget > 0 }

// AtEnd reports whether the chunk has passed the last pair. A later transaction may have more.
func (c *Cursor) AtEnd() bool { return c.Key == nil }

// Last returns the last key that was passed in this bucket, or nil. It is valid until Next.
func (c *Cursor) Last() []byte { return c.last }

// Bytes returns the size of the keys and values that were passed, in all buckets.
func (c *Cursor) Bytes() int64 { return c.bytes }

// Rewind makes the next chunk begin at the start of its bucket, which may be another one.
func (c *Cursor) Rewind() {
	c.leaves.Close()
	c.last, c.leaves = nil, boltfile.Prefetcher{}
}

// Close ends the reading ahead.
func (c *Cursor) Close() { c.leaves.Close() }
