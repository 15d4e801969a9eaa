package boltfile

import (
	"bytes"
	"math/rand/v2"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// uneven returns a bucket with the even numbers below 2n as keys. Some values are empty, and some need overflow pages.
// The key 10 is a bucket.
func uneven(t *testing.T, n int) *bolt.Bucket {
	db := withSmallPages(t)
	err := db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("key"))
		for i := 0; i < 2*n && err == nil; i += 2 {
			if i == 10 {
				_, err = bucket.CreateBucket(numberKey(i))
				continue
			}
			err = bucket.Put(numberKey(i), bytes.Repeat(numberKey(i), []int{1, 0, 3, 20, 2, 400, 1}[i%7]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return readKeys(t, db)
}

// FindAll must agree with bbolt in trees of each depth, for keys in any order, and for missing keys.
func TestFindAll(t *testing.T) {
	for _, n := range []int{0, 2, 6, 100, 3000} {
		bucket := uneven(t, n)
		keys := [][]byte{{0}, {0xff}}
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(2*n + 1) {
			keys = append(keys, numberKey(i))
		}
		values := make([][]byte, len(keys))
		values[0] = []byte("left from an earlier call")
		FindAll(bucket, keys, values)
		for i, key := range keys {
			want := bucket.Get(key)
			if bucket.Root() == 0 {
				want = nil
			}
			if got := values[i]; !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Fatalf("%d keys: key %x has the value %.20x, want %.20x", n, key, got, want)
			}
		}
	}
}

// Whichever byte of a page's header or first elements is wrong, a search must end without a panic.
func TestFindInCorruptPages(t *testing.T) {
	bucket := uneven(t, 100)
	tx := bucket.Tx()
	tree := mappedTree{bytes.Clone(Mapped(tx.DB(), tx.Size())), 1024, uint64(bucket.Root())}
	keys, values := make([][]byte, groupKeys), make([][]byte, groupKeys)
	for i := range keys {
		keys[i] = numberKey(6 * i)
	}
	misses := 0
	for start := 0; start < len(tree.file); start += int(tree.pageSize) {
		for at := start; at < start+pageHeaderBytes+3*elementBytes; at++ {
			for _, flip := range []byte{0x01, 0x03, 0x80} {
				tree.file[at] ^= flip
				clear(values)
				tree.findGroup(keys, values)
				if values[0] == nil {
					misses++
				}
				tree.file[at] ^= flip
			}
		}
	}
	if misses == 0 {
		t.Error("no corruption has affected the search")
	}
}
