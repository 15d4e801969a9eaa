package backend

import (
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// PairBytes returns the space that a key and a value of the given lengths take in a page.
func PairBytes(key, value int) int { return boltfile.PairBytes(key, value) }

// clientBuckets are the buckets besides Key in which clients store something. All members have the same pairs in them.
var clientBuckets = []schema.Bucket{schema.Lease, schema.AuthUsers, schema.AuthRoles}

// StateBytes returns the size of all leases, users and roles as of the last commit; see PairBytes.
func (b *Backend) StateBytes() int64 { return b.sizes.state.Load() }

// countState returns the result of StateBytes for a file that was just opened.
func countState(shared *sharedTx) (bytes int64, err error) {
	for _, bucket := range clientBuckets {
		err := shared.scan(bucket, nil, nil, func(k, v []byte) error {
			bytes += int64(PairBytes(len(k), len(v)))
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return bytes, nil
}

// stateGrowth returns by how much operations change the result of StateBytes. They must have different keys, and tx
// must not contain them yet.
func stateGrowth(tx *bolt.Tx, ops []Op) (bytes int64) {
	for _, o := range ops {
		if !slices.Contains(clientBuckets, o.Bucket) {
			continue
		}
		if old := tx.Bucket(o.Bucket.Bytes()).Get(o.Key); old != nil {
			bytes -= int64(PairBytes(len(o.Key), len(old)))
		}
		if !o.Delete {
			bytes += int64(PairBytes(len(o.Key), len(o.Value)))
		}
	}
	return bytes
}
