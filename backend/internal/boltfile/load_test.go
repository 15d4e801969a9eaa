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
	for _, length := range []int{20, 300, 1000, 2000, 4096, 5000, 50_000} {
		path := filepath.Join(t.TempDir(), fmt.Sprint(length))
		file, err := os.Create(path)
		must(t, err)
		l := boltfile.NewLoader(file, os.Getpagesize())
		value, keys := make([]byte, length), 4<<20/length
		for i := range keys {
			l.Add(revKey(i+2), value)
		}
		must(t, l.Finish(schema.Key.Name()))
		info, err := file.Stat()
		must(t, err)
		must(t, file.Close())
		if content := keys * (length + boltfile.ElementBytes + schema.RevisionBytes); float64(content) < 0.84*float64(info.Size()) {
			t.Errorf("%d bytes of content, in values of %d bytes, produced a file of %d bytes", content, length, info.Size())
		}
	}
}
