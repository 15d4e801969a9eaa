// Package edit has the steps that restores and the assembly of backups share. They work on the copy of a database.
package edit

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// Scan reads the buckets of a transaction.
func Scan(tx *bolt.Tx) revision.Scan {
	return func(name schema.Bucket, start, end []byte, fn func(k, v []byte) error) error {
		bucket := tx.Bucket(name.Bytes())
		if bucket == nil {
			return nil
		}
		c := bucket.Cursor()
		for k, v := c.Seek(start); k != nil && (end == nil || bytes.Compare(k, end) < 0); k, v = c.Next() {
			if err := fn(k, v); err != nil {
				return err
			}
		}
		return nil
	}
}

// Write executes ops in a transaction.
func Write(tx *bolt.Tx, ops []backend.Op) error {
	for _, op := range ops {
		bucket, err := tx.CreateBucketIfNotExists(op.Bucket.Bytes())
		switch {
		case err != nil:
		case op.Delete:
			err = bucket.Delete(op.Key)
		default:
			err = bucket.Put(op.Key, op.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// LostLeases returns the keys that are live at a revision, and whose leases the database lacks, with these leases. The
// error for an entry that cannot be decoded matches corrupt.
func LostLeases(ctx context.Context, tx *bolt.Tx, at int64, corrupt error) (map[string]int64, error) {
	leases, err := tx.CreateBucketIfNotExists(schema.Lease.Bytes())
	if err != nil {
		return nil, err
	}
	lost := make(map[string]int64)
	err = Scan(tx)(schema.Key, nil, revision.Start(at+1), func(k, v []byte) error {
		var kv mvccpb.KeyValue
		rev, deletion, err := revision.ParseKey(k)
		if err = errors.Join(err, kv.UnmarshalVT(v)); err != nil {
			return fmt.Errorf("%w: value of revision %d: %w", corrupt, rev.Main, err)
		}
		delete(lost, string(kv.Key))
		if !deletion && kv.Lease != 0 && leases.Get(schema.LeaseKey(kv.Lease)) == nil {
			lost[string(kv.Key)] = kv.Lease
		}
		return pace.Spent(ctx, len(k)+len(v))
	})
	return lost, err
}
