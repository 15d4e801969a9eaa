package boltfile_test

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// A check reads the leaves of a large file in another way than those of a small one.
func TestLiveCheckOfALargeFile(t *testing.T) {
	path, name := filepath.Join(t.TempDir(), "db"), []byte("key")
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	must(t, err)
	defer db.Close()
	must(t, db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucket(name)
		must(t, err)
		for i := range uint64(2000) {
			must(t, bucket.Put(binary.BigEndian.AppendUint64(nil, i), make([]byte, i%400)))
		}
		return bucket.Put([]byte("last"), make([]byte, boltfile.LargeBytes))
	}))
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	must(t, checkLive(db, name, file))

	// The bucket's first leaves follow the four pages of an empty file. The header of a page begins with its number.
	const leaf = 10
	_, err = file.WriteAt([]byte{leaf + 1}, int64(leaf*db.Info().PageSize))
	must(t, err)
	if err := checkLive(db, name, file); !errors.Is(err, boltfile.ErrCorrupt) {
		t.Errorf("the check of a leaf with a wrong number returns %v", err)
	}
}

// checkLive checks a bucket in chunks, each in a transaction of its own.
func checkLive(db *bolt.DB, bucket []byte, file *os.File) (err error) {
	var check boltfile.LiveCheck
	defer check.Close()
	for whole := false; !whole && err == nil; {
		err = db.View(func(tx *bolt.Tx) (err error) {
			whole, err = check.Chunk(tx.Bucket(bucket), file, 20)
			return err
		})
	}
	return err
}
