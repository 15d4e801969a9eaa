package backend

import (
	"hash/crc32"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// written summarizes what the commits have put into a file, so that a check can compare the file with it. The checksums
// of single changes in bucket Key belong to the store; see Expect.
type written struct {
	// small is the sum of the checksums of all pairs in the other buckets. A commit can update a sum without reading
	// the pairs that it does not change.
	small uint64
	// revision is the newest main revision that was put into bucket Key. A compaction may have deleted it.
	revision int64
}

// lastCommit has the summaries of a file before and after its latest commit, which may not have ended yet.
type lastCommit struct {
	id            int // of the transaction
	before, after written
}

// at returns the summary of the state with the given transaction ID. ok is false if this state is too old.
func (c *lastCommit) at(id int) (w written, ok bool) {
	if id >= c.id {
		return c.after, true
	}
	return c.before, id == c.id-1
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pairSum returns the checksum of a pair in a bucket.
func pairSum(bucket schema.Bucket, k, v []byte) uint64 {
	start := uint32(bucket)<<24 ^ uint32(len(k))
	return uint64(crc32.Update(crc32.Update(start, castagnoli, k), castagnoli, v))
}

// sumSmall reads all buckets except Key, and returns the value of written.small.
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

// learn sets the summary of a file that was just opened to whatever the file contains. shared must be its only
// transaction.
func (h *handle) learn(shared *sharedTx) error {
	return catch(func() (err error) {
		main, _ := shared.lastRevision()
		shared.written.revision = int64(main)
		shared.written.small, err = sumSmall(shared.tx)
		h.lastCommit.Store(&lastCommit{after: shared.written})
		return err
	})
}

// with returns the summary after a job. small is the result of smallOps, and tx must not contain the job yet.
func (w written) with(tx *bolt.Tx, j *job, small []Op) written {
	if j.batch != nil && j.batch.sealedRows > 0 {
		rows := j.batch.run.rows()
		main, _, _, _ := schema.ParseRevision(rows.at(j.batch.sealedRows - 1).key)
		w.revision = int64(main)
	}
	ops := slices.Clip(small)
	for _, background := range j.background {
		for _, o := range background.ops {
			if o.Bucket != schema.Key {
				ops = append(ops, o)
			}
		}
	}
	if len(ops) > len(small) {
		ops = lastOps(ops)
	}
	for _, o := range ops {
		if pairs := tx.Bucket(o.Bucket.Bytes()); pairs != nil {
			if old := pairs.Get(o.Key); old != nil {
				w.small -= pairSum(o.Bucket, o.Key, old)
			}
		}
		if !o.Delete {
			w.small += pairSum(o.Bucket, o.Key, o.Value)
		}
	}
	return w
}

// checkSmall checks the pages and the pairs of all buckets except Key.
func (s *sharedTx) checkSmall() error {
	return s.guard(schema.Meta, func() error {
		if err := boltfile.CheckOthers(s.tx, s.file, schema.Key.Name()); err != nil {
			return err
		}
		sum, err := sumSmall(s.tx)
		if err == nil && sum != s.written.small {
			return errSmallDiffers
		}
		return err
	})
}

// CheckBuckets returns an error that matches ErrCorrupt if a bucket other than Key is damaged.
func (v *View) CheckBuckets() error {
	if v.shared == nil || v.b.cfg.NoChecksums {
		return v.Err()
	}
	return v.shared.checkSmall()
}
