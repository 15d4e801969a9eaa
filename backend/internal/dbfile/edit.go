package dbfile

import (
	"errors"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Edit performs operations, and then deletes buckets; see backend.Edit.
func Edit(path string, ops []Op, drop ...schema.Bucket) error {
	db, err := Open(path, Options{})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, op := range ops {
			bucket, err := tx.CreateBucketIfNotExists(op.Bucket.Bytes())
			if err == nil && op.Delete {
				err = bucket.Delete(op.Key)
			} else if err == nil {
				err = bucket.Put(op.Key, op.Value)
			}
			if err != nil {
				return err
			}
		}
		for _, bucket := range drop {
			if tx.Bucket(bucket.Bytes()) == nil {
				continue
			}
			if err := tx.DeleteBucket(bucket.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, CloseBolt(db.DB))
}
