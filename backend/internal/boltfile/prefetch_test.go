package boltfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"
)

func numberKey(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// scattered returns a bucket with three levels, whose leaves are not in the order of their keys.
func scattered(t *testing.T, keys int) (*bolt.Bucket, *os.File) {
	db := withSmallPages(t)
	for part := range slices.Chunk(rand.New(rand.NewPCG(1, 1)).Perm(keys), 200) {
		err := db.Update(func(tx *bolt.Tx) error {
			bucket, err := tx.CreateBucketIfNotExists([]byte("key"))
			for _, n := range part {
				if err == nil {
					err = bucket.Put(numberKey(n), make([]byte, 200))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.Open(db.Path())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return readKeys(t, db), file
}

// withSmallPages returns an empty database in which few keys make a deep tree.
func withSmallPages(t *testing.T) *bolt.DB {
	db, err := bolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bolt.Options{NoSync: true, PageSize: 1024})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// readKeys returns the bucket "key" in a read transaction that lasts until the test ends.
func readKeys(t *testing.T, db *bolt.DB) *bolt.Bucket {
	tx, err := db.Begin(false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tx.Rollback() })
	return tx.Bucket([]byte("key"))
}

// Consecutive windows must list each leaf once, in the order of the keys.
func TestListLeaves(t *testing.T) {
	bucket, file := scattered(t, 3000)
	tree, root := newPages(bucket.Tx(), file), uint64(bucket.Root())
	var all []leafRef
	for from := numberKey(0); from != nil; {
		window := listLeaves(tree, root, from, 51, nil)
		_, from = planWindow(window, 50, 1<<20)
		all = append(all, window[:min(50, len(window))]...)
	}
	if stats := bucket.Stats(); len(all) != stats.LeafPageN || stats.Depth < 3 {
		t.Fatalf("%d of %d leaves are listed, in a tree of depth %d", len(all), stats.LeafPageN, stats.Depth)
	}
	for i, leaf := range all {
		pg, err := tree.read(leaf.id)
		if err != nil || pg.flags != flagLeaf || i > 0 && bytes.Compare(all[i-1].low, leaf.low) >= 0 {
			t.Fatalf("element %d is not the next leaf: %v, %v", i, leaf, err)
		}
	}
	needed := numberKey(1234)
	only := listLeaves(tree, root, nil, 100, func(low, high []byte) bool {
		return bytes.Compare(low, needed) <= 0 && (high == nil || bytes.Compare(needed, high) < 0)
	})
	if first := listLeaves(tree, root, needed, 1, nil); len(only) != 1 || only[0].id != first[0].id {
		t.Errorf("the leaves for one key are %v, want %v", only, first)
	}
}

func TestPlanWindow(t *testing.T) {
	for _, c := range []struct {
		name  string
		ids   []uint64
		pages uint64
		want  string
	}{
		{"neighbors in any order", []uint64{104, 100, 102}, 100, "[{100 106}] []"},
		{"a small gap is read", []uint64{100, 110}, 100, "[{100 112}] []"},
		{"a large gap is not", []uint64{100, 111}, 100, "[{100 102} {111 113}] []"},
		{"a run is limited", []uint64{0, 10, 20, 30, 40, 50, 60, 70}, 100, "[{0 62} {70 72}] []"},
		{"too many pages", []uint64{400, 300, 200, 100}, 8, "[{300 302} {400 402}] [2]"},
		{"no leaves", nil, 100, "[] []"},
	} {
		var leaves []leafRef
		for i, id := range c.ids {
			leaves = append(leaves, leafRef{id, []byte{byte(i)}})
		}
		if got := fmt.Sprint(planWindow(leaves, 100, c.pages)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// The window with the current key must always be loaded, also if the scan skips keys.
func TestPrefetcherStaysAhead(t *testing.T) {
	const keys = 12000
	bucket, file := scattered(t, keys)
	tree := newPages(bucket.Tx(), file)
	tree.count = LargeBytes / tree.size
	for _, step := range []int{1, 2500} {
		var p Prefetcher
		windows := 0
		for n := 0; n < keys; n += step {
			key := numberKey(n)
			if p.due(key) {
				windows++
				p.advance(tree, file, uint64(bucket.Root()), key)
			}
			if p.due(key) || p.ended && p.until != nil {
				t.Fatalf("step %d: at key %d, the window from %x to %x is being loaded", step, n, p.from, p.until)
			}
		}
		p.Close()
		if windows < 2 || windows > 6 {
			t.Errorf("step %d: %d windows", step, windows)
		}
	}
}
