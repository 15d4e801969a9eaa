package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// TestSynthetic checks that a store created without a server equals one that was written with the same puts.
func TestSynthetic(t *testing.T) {
	for _, s := range []synthetic{{keys: 700, revisions: 2500, valueBytes: 16}, {keys: 40, revisions: 100, valueBytes: 100_000}, {keys: 1, revisions: 1, valueBytes: 1 << 20}} {
		t.Run(fmt.Sprint(s.keys, " keys"), func(t *testing.T) { testSynthetic(t, s) })
	}
}

func testSynthetic(t *testing.T, s synthetic) {
	made, put := filepath.Join(t.TempDir(), "made"), filepath.Join(t.TempDir(), "put")
	if err := s.write(made); err != nil {
		t.Fatal(err)
	}
	hash := func(path string, write func(*backend.Backend, *mvcc.Store)) mvcc.HashKVResult {
		b, err := backend.Open(backend.Config{Path: path, NoSync: true})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		store, err := mvcc.Open(b, mvcc.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		write(b, store)
		result, err := store.HashKV(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	got := hash(made, func(*backend.Backend, *mvcc.Store) {})
	want := hash(put, func(b *backend.Backend, store *mvcc.Store) {
		for n := range s.revisions {
			batch := b.Begin()
			txn := store.Begin(batch)
			txn.Put([]byte(keyName("many", n%s.keys*syntheticStep%s.keys)), make([]byte, s.valueBytes), 0)
			txn.End()
			batch.Commit(uint64(n+1), 1)
		}
	})
	if got != want || want.CurrentRevision != int64(s.revisions)+1 {
		t.Errorf("%+v, want %+v", got, want)
	}
	problems, err := backend.Check(t.Context(), made)
	if err != nil || len(problems) > 0 {
		t.Errorf("checking the file: %v, %v", problems, err)
	}
}
