package dbfile

import (
	"cmp"
	"fmt"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Op is a put or a deletion of one key.
type Op struct {
	Bucket schema.Bucket
	Key    []byte
	Value  []byte
	Delete bool
}

// Write applies one operation. The only possible errors are those that bbolt returns for invalid
// keys and values, so a retry cannot succeed.
func Write(tx *bolt.Tx, o Op) error {
	bucket := tx.Bucket(o.Bucket.Bytes())
	if bucket == nil {
		if o.Delete {
			return nil
		}
		var err error
		if bucket, err = tx.CreateBucketIfNotExists(o.Bucket.Bytes()); err != nil {
			return err
		}
	}
	var err error
	if o.Delete {
		err = bucket.Delete(o.Key)
	} else {
		err = bucket.Put(o.Key, o.Value)
	}
	if err != nil {
		return fmt.Errorf("%w: bucket %s, key %q: %v", boltfile.ErrCorrupt, o.Bucket.Name(), o.Key, err)
	}
	return nil
}

// LastOps sorts operations in place by bucket and key, and keeps only the last one for each key.
func LastOps(ops []Op) []Op {
	slices.SortStableFunc(ops, CompareOps)
	last := ops[:0]
	for i, o := range ops {
		if i+1 == len(ops) || CompareOps(o, ops[i+1]) != 0 {
			last = append(last, o)
		}
	}
	return last
}

func CompareOps(a, b Op) int {
	if c := cmp.Compare(a.Bucket, b.Bucket); c != 0 {
		return c
	}
	return slices.Compare(a.Key, b.Key)
}
