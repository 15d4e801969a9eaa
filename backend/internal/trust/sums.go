package trust

import (
	"cmp"
	"hash/crc32"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Sums summarizes what the commits have put into a file, so that a check can compare the file with it. The checksums
// of single changes in bucket Key belong to the store; see Expect.
type Sums struct {
	// small is the sum of the checksums of all pairs in the other buckets. A commit can update a sum without reading
	// the pairs that it does not change.
	small uint64
	// revision is the newest main revision that was put into bucket Key. A compaction may have deleted it.
	revision int64
}

// LastCommit has the sums of a file before and after its latest commit, which may not have ended yet.
type LastCommit struct {
	ID            int // of the transaction
	Before, After Sums
}

// At returns the sums of the state with the given transaction ID. ok is false if this state is too old.
func (c *LastCommit) At(id int) (s Sums, ok bool) {
	if id >= c.ID {
		return c.After, true
	}
	return c.Before, id == c.ID-1
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pairSum returns the checksum of a pair in a bucket.
func pairSum(bucket schema.Bucket, k, v []byte) uint64 {
	start := uint32(bucket)<<24 ^ uint32(len(k))
	return uint64(crc32.Update(crc32.Update(start, castagnoli, k), castagnoli, v))
}

// sumSmall reads all buckets except Key, and returns the value of Sums.small.
func sumSmall(tx *bolt.Tx) (sum uint64, err error) {
	for bucket := range schema.BucketCount {
		pairs := tx.Bucket(bucket.Bytes())
		if pairs == nil && bucket != schema.Upkeep {
			return 0, boltfile.Corruptf("bucket %q is missing", bucket.Name())
		}
		if pairs == nil || bucket == schema.Key {
			continue
		}
		c := pairs.Cursor()
		for k, v := c.First(); k != nil; k, v = c.Next() {
			sum += pairSum(bucket, k, v)
		}
	}
	return sum, nil
}

var errSmallDiffers = boltfile.Corruptf("the stored leases, users, members or settings do not match their checksum")

// SumsOf returns the sums of whatever a file contains.
func SumsOf(tx *bolt.Tx) (sums Sums, err error) {
	err = dbfile.Catch(func() (err error) {
		main, _ := dbfile.LastRevision(tx.Bucket(schema.Key.Bytes()))
		sums.revision = int64(main)
		sums.small, err = sumSmall(tx)
		return err
	})
	return sums, err
}

// With returns the sums after a commit, which tx must not contain yet. ops are its operations on the small buckets, at
// most one for each key. revision is the last main revision that it appends, or 0.
func (s Sums) With(tx *bolt.Tx, ops []dbfile.Op, revision int64) Sums {
	s.revision = cmp.Or(revision, s.revision)
	for _, o := range ops {
		if pairs := tx.Bucket(o.Bucket.Bytes()); pairs != nil {
			if old := pairs.Get(o.Key); old != nil {
				s.small -= pairSum(o.Bucket, o.Key, old)
			}
		}
		if !o.Delete {
			s.small += pairSum(o.Bucket, o.Key, o.Value)
		}
	}
	return s
}
