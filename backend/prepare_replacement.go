package backend

import (
	"context"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// PrepareReplacement prepares a database file for Replace, so that it matches the current position
// of the log. It replaces the buckets listed in keep with those of the current database. Then it
// executes the puts in ops.
//
// It must be called by the apply goroutine, between two entries. When it returns, the file is
// synced. It is idempotent: repeating it after a crash produces the same file.
func (b *Backend) PrepareReplacement(ctx context.Context, file string, keep []schema.Bucket, ops []Op) error {
	if err := b.Flush(ctx); err != nil {
		return err
	}
	shared, err := b.pin()
	if err != nil {
		return err
	}
	defer shared.unref()
	if err := shared.checkSmall(); err != nil { // the new file would hide the damage
		return err
	}
	db, err := openBolt(file, &b.cfg)
	if err != nil {
		return fmt.Errorf("prepare %s: %w", file, err)
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, bucket := range keep {
			if err := replaceBucket(tx, shared, bucket); err != nil {
				return err
			}
		}
		for _, op := range ops {
			to, err := tx.CreateBucketIfNotExists(op.Bucket.Bytes())
			if err != nil {
				return err
			}
			if err := to.Put(op.Key, op.Value); err != nil {
				return err
			}
		}
		return removeMark(tx)
	})
	if err == nil {
		err = db.Sync()
	}
	if err = errors.Join(err, CloseBolt(db)); err != nil {
		return fmt.Errorf("prepare %s: %w", file, err)
	}
	return nil
}

// replaceBucket replaces a bucket with the one in shared. If shared has no such bucket, the bucket is removed.
func replaceBucket(tx *bolt.Tx, shared *sharedTx, bucket schema.Bucket) error {
	if tx.Bucket(bucket.Bytes()) != nil {
		if err := tx.DeleteBucket(bucket.Bytes()); err != nil {
			return err
		}
	}
	from := shared.buckets[bucket]
	if from == nil {
		return nil
	}
	to, err := tx.CreateBucket(bucket.Bytes())
	if err != nil {
		return err
	}
	return from.ForEach(to.Put)
}
