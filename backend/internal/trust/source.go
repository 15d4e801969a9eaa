package trust

import (
	"errors"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Source is one committed state of a file, with all that a check of it needs.
type Source struct {
	Tx        *bolt.Tx
	Revisions *bolt.Bucket // bucket Key of Tx
	File      *os.File
	Applied   uint64 // the applied index in Tx
	Sums      Sums
	State     *State // nil for a temporary copy, whose damage says nothing about the database
}

// Damaged records that a bucket of s is damaged, and returns an error that matches ErrCorrupt.
func (s *Source) Damaged(bucket schema.Bucket, reason error) error {
	upTo := int64(everything)
	if bucket == schema.Key {
		upTo = s.Sums.revision
	}
	if s.State != nil {
		s.State.note(reason, upTo)
	}
	if errors.Is(reason, dbfile.ErrReadFailed) {
		return reason // it must stay a suspicion if the caller reports it again
	}
	return &damage{Reason: reason.Error(), UpTo: upTo}
}

// Guard calls read, which uses the pages of a bucket, and records the damage that read meets.
func (s *Source) Guard(bucket schema.Bucket, read func() error) error {
	err := dbfile.Catch(read)
	if err != nil && errors.Is(err, boltfile.ErrCorrupt) {
		return s.Damaged(bucket, err)
	}
	return err
}

// CheckSmall checks the pages and the pairs of all buckets except Key.
func (s *Source) CheckSmall() error {
	return s.Guard(schema.Meta, func() error {
		if err := boltfile.CheckOthers(s.Tx, s.File, schema.Key.Name()); err != nil {
			return err
		}
		sum, err := sumSmall(s.Tx)
		if err == nil && sum != s.Sums.small {
			return errSmallDiffers
		}
		return err
	})
}

// CheckBuckets is like CheckSmall, but does nothing if checksums are off.
func (s *Source) CheckBuckets() error {
	if !s.State.checksums {
		return nil
	}
	return s.CheckSmall()
}
