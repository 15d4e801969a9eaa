package boltfile_test

import (
	"os"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// A stored free list contains a page in the middle of a large value. The checker of bbolt 1.5.0 does not notice this.
func TestOverflowPageInFreeList(t *testing.T) {
	size := os.Getpagesize()
	path := listedFile(t, size, 30)
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	must(t, err)
	var leaf uint64
	must(t, db.Update(func(tx *bolt.Tx) error { return tx.Bucket(schema.Meta.Bytes()).Put([]byte("k"), make([]byte, 4*size)) }))
	must(t, db.View(func(tx *bolt.Tx) error { leaf = uint64(tx.Bucket(schema.Meta.Bytes()).Root()); return nil }))
	must(t, db.Close())
	l := readList(t, path)
	l.set(0, leaf+2)
	examineList(t, write(t, l.data), "1 pages are listed, but in use")
}
