package dbfile

import (
	"context"
	"errors"
	"math"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// File is a store that an offline tool has opened for reading: either the database of a member that
// is not running, or a snapshot. A snapshot ends with a checksum, which bbolt ignores.
type File struct {
	db   *bolt.DB
	tx   *bolt.Tx
	file *os.File // belongs to db, which closes it
	walk *Walk
}

// OpenFile checks the pages of a file and opens it for reading. seal is empty, or a result of boltfile.Seal. If the
// seal still applies, the pages of bucket Key are checked only before their first scan.
func OpenFile(ctx context.Context, path, seal string) (*File, error) {
	f, err := openLocked(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	walk, err := boltfile.CheckSealed(ctx, f, seal, schema.Key.Name())
	if err != nil {
		return nil, errors.Join(err, closeLocked(f))
	}
	file, err := openRead(f)
	if err == nil {
		file.walk = walk
	}
	return file, err
}

// openRead opens a locked file whose pages have been checked. It takes ownership of f, even if it
// returns an error.
func openRead(f *os.File) (*File, error) {
	db, err := openOpened(f, &bolt.Options{ReadOnly: true, PreLoadFreelist: false})
	if err != nil {
		return nil, err
	}
	tx, err := db.Begin(false)
	if err != nil {
		unlock(f)
		return nil, errors.Join(err, db.Close())
	}
	return &File{db: db, tx: tx, file: f}, nil
}

// Close closes the file.
func (f *File) Close() error {
	size := f.tx.Size() // must be read under the lock, because another process could enlarge the file beyond the memory map
	err := f.tx.Rollback()
	unlock(f.file) // bbolt unlocks only files that it has opened for writing
	return errors.Join(err, CloseMapped(f.db, size, time.Sleep))
}

// Walk returns the result of the check in OpenFile. A server that opens the file next can use it as
// Config.Walked.
func (f *File) Walk() *Walk { return f.walk }

// Size returns the size of the database in bytes, without the checksum of a snapshot.
func (f *File) Size() int64 { return f.tx.Size() }

// Applied returns the applied index and term that the file contains, or 0 if it has none.
func (f *File) Applied() (index, term uint64) { return Applied(f.tx) }

// Has reports whether the file has the given bucket.
func (f *File) Has(bucket schema.Bucket) bool { return f.tx.Bucket(bucket.Bytes()) != nil }

// Scan calls fn for the keys of a bucket in [start,end); see View.Scan. A missing bucket counts as empty.
func (f *File) Scan(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error {
	if bucket == schema.Key && boltfile.IsPartial(f.walk) {
		walk, err := boltfile.Check(context.Background(), f.file)
		if err != nil {
			return err
		}
		f.walk = walk
	}
	ahead := ReadAhead{File: f.file}
	if start == nil && end == nil {
		ahead.Leaves = new(boltfile.Prefetcher)
		defer ahead.Leaves.Close()
	}
	return Scan(f.tx.Bucket(bucket.Bytes()), ahead, start, end, fn)
}

// Path returns the path of the file.
func (f *File) Path() string { return f.file.Name() }

// Hash returns the hash that `snapshot status` shows. It covers all buckets and keys.
func (f *File) Hash(ctx context.Context) (uint32, error) {
	return Hash(ctx, nil, f.tx, f.file, func(string, string) bool { return false })
}

// Census counts the pages; see Backend.Census. No server is using the file, so every page is either
// in use or free.
func (f *File) Census(ctx context.Context, cells int) (boltfile.Census, error) {
	c := boltfile.NewCounter(cells)
	for {
		if whole, err := c.Chunk(f.tx, f.file, CensusSizes.Most); whole || err != nil {
			return c.Census(math.MaxInt64), err
		}
		if err := context.Cause(ctx); err != nil {
			return boltfile.Census{}, err
		}
	}
}

// Page returns one page; see Backend.Page.
func (f *File) Page(ctx context.Context, id uint64, skip, limit int) (boltfile.Page, error) {
	return boltfile.Show(ctx, f.tx, f.file, id, skip, limit)
}

// TxOf returns the transaction of f. It is not a method, because package backend exports File.
func TxOf(f *File) *bolt.Tx { return f.tx }

// Applied returns the applied index and term in tx, or 0 if it has none.
func Applied(tx *bolt.Tx) (index, term uint64) {
	if meta := tx.Bucket(schema.Meta.Bytes()); meta != nil {
		index, _ = schema.ParseUint64(meta.Get([]byte(schema.MetaConsistentIndex)))
		term, _ = schema.ParseUint64(meta.Get([]byte(schema.MetaTerm)))
	}
	return index, term
}

// LastRevision returns the last revision in bucket Key, or 0 if the bucket is empty.
func LastRevision(revisions *bolt.Bucket) (main, sub uint64) {
	k, _ := revisions.Cursor().Last()
	main, sub, _, _ = schema.ParseRevision(k)
	return main, sub
}

// CensusSizes limits the number of pages in one chunk of a census.
var CensusSizes = pace.Sizes{First: 1000, Most: 20000}
