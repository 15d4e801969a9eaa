package boltfile_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestLoader writes files of many shapes. Each must pass the checks of this package and of bbolt,
// contain the right data, and allow deletions anywhere. For example, no branch may have only one
// child, because bbolt would panic when a deletion makes it merge pages.
func TestLoader(t *testing.T) {
	seeds := uint64(5)
	if virtual.RaceDetector {
		seeds = 1
	}
	for _, c := range []struct {
		name         string
		keys, values int // number of keys, and the length of the longest value
		flushEvery   int
	}{
		{"no key", 0, 0, 1},
		{"one key", 1, 10, 1},
		{"one leaf", 20, 50, 1000},
		{"a leaf a key", 300, 10, 1},
		{"small values", 20_000, 30, 5000},
		{"a page each", 3000, 8000, 100},
		{"large and small", 500, 100_000, 50},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range seeds {
				testLoader(t, rand.New(rand.NewPCG(seed, 1)), c.keys+int(seed), c.values, c.flushEvery)
			}
		})
	}
}

func testLoader(t *testing.T, random *rand.Rand, keys, longest, flushEvery int) {
	path := filepath.Join(t.TempDir(), "db")
	file, err := os.Create(path)
	must(t, err)
	l := boltfile.NewLoader(file, os.Getpagesize())
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, i*7919%(longest+1)) }
	for i := range keys {
		l.Add(revKey(i+2), value(i))
		if i%flushEvery == flushEvery-1 {
			must(t, l.Flush())
		}
	}
	must(t, l.Finish(schema.Key.Name()))
	problems, freeList, err := boltfile.Examine(context.Background(), file, 3)
	must(t, err)
	must(t, file.Close())
	if len(problems)+len(freeList) > 0 {
		t.Fatalf("%d keys: %v, %v", keys, problems, freeList)
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType, NoSync: true})
	must(t, err)
	defer db.Close()
	must(t, db.View(func(tx *bolt.Tx) error {
		i := 0
		return tx.Bucket(schema.Key.Bytes()).ForEach(func(k, v []byte) error {
			if !bytes.Equal(k, revKey(i+2)) || !bytes.Equal(v, value(i)) {
				return fmt.Errorf("key %d of %d is %x with %d bytes", i, keys, k, len(v))
			}
			i++
			return nil
		})
	}))
	for left := random.Perm(keys); ; {
		must(t, db.View(func(tx *bolt.Tx) error { return <-tx.Check() }))
		if len(left) == 0 {
			break
		}
		now := left[:min(len(left), 1+len(left)/3)]
		left = left[len(now):]
		must(t, db.Update(func(tx *bolt.Tx) error {
			for _, i := range now {
				must(t, tx.Bucket(schema.Key.Bytes()).Delete(revKey(i+2)))
			}
			return nil
		}))
	}
}

// TestLoaderFill checks that pages are well filled for values of any length.
func TestLoaderFill(t *testing.T) {
	fills := map[int]float64{
		20: 0.97, 300: 0.95, 1000: 0.74, 1340: 0.66, 2000: 0.97, 2100: 0.77,
		2900: 0.94, 4096: 0.79, 5000: 0.97, 50_000: 0.93,
	}
	for length, fill := range fills {
		path := filepath.Join(t.TempDir(), fmt.Sprint(length))
		file, err := os.Create(path)
		must(t, err)
		l := boltfile.NewLoader(file, 4096) // the lengths are chosen for this size
		value, keys := make([]byte, length), 4<<20/length
		for i := range keys {
			l.Add(revKey(i+2), value)
		}
		must(t, l.Finish(schema.Key.Name()))
		info, err := file.Stat()
		must(t, err)
		must(t, file.Close())
		content := keys * (length + boltfile.ElementBytes + schema.RevisionBytes)
		if float64(content) < fill*float64(info.Size()) {
			t.Errorf("%d bytes of content, in values of %d bytes, produced a file of %d bytes", content, length, info.Size())
		}
	}
}

// Objects stay, and the heartbeats between them are deleted. Whatever their sizes, the leaves must not need more pages.
func TestDeletionsNeedNoPages(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	for _, length := range []int{600, 1000, 1400, 1700, 2100, 2800, 3500, 4200, 5600, 7000, 11_000} {
		for _, objects := range []int{1, 3, 4, 5, 9} { // between two heartbeats
			file, err := os.Create(path)
			must(t, err)
			l := boltfile.NewLoader(file, os.Getpagesize())
			var beats [][]byte
			for i := range 120 {
				if key := revKey(i + 2); i%(objects+1) == objects {
					l.Add(key, []byte("alive"))
					beats = append(beats, key)
				} else {
					l.Add(key, make([]byte, length))
				}
			}
			must(t, l.Finish(schema.Key.Name()))
			must(t, file.Close())
			if before, after := pagesAroundDeletions(t, path, beats); after > before+1 {
				t.Errorf("groups of %d objects of %d bytes: %d pages become %d", objects, length, before, after)
			}
		}
	}
}

// pagesAroundDeletions deletes keys from a file, and returns the pages of its leaves before and after that.
func pagesAroundDeletions(t *testing.T, path string, keys [][]byte) (before, after int) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
	must(t, err)
	defer db.Close()
	pages := func() (n int) {
		must(t, db.View(func(tx *bolt.Tx) error {
			stats := tx.Bucket(schema.Key.Bytes()).Stats()
			n = stats.LeafPageN + stats.LeafOverflowN
			return nil
		}))
		return n
	}
	before = pages()
	must(t, db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket(schema.Key.Bytes())
		b.FillPercent = boltfile.KeyFill
		for _, key := range keys {
			must(t, b.Delete(key))
		}
		return nil
	}))
	return before, pages()
}
