package backend_test

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// The tests in this file are about a store on a backend. They are here because they need the hooks of the backend.

// storeWith returns a store that has one key, applied at the given index. The test closes it at its end.
func storeWith(t *testing.T, cfg backend.Config, key string, index uint64) (*mvcc.Store, *backend.Backend) {
	t.Helper()
	cfg.Path = filepath.Join(t.TempDir(), "db")
	b, err := backend.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	s, err := mvcc.Open(b, mvcc.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	batch := b.Begin()
	w := s.Begin(batch)
	w.Put([]byte(key), []byte("value of "+key), 0)
	w.End()
	batch.Commit(index, 1)
	if err := b.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s, b
}

// If the directory cannot be synced, the new file is in use although Replace fails. The index of the old file must not
// be used with it. The log must keep the entries after the older of the two files, because a crash may leave either.
func TestStoreEndsIfItsNewFileIsNotDurable(t *testing.T) {
	s, b := storeWith(t, backend.FailingDirectorySync(backend.Config{}, syscall.EIO), "old", 9)
	_, other := storeWith(t, backend.Config{}, "new", 5)
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	swap := func() error { return b.Replace(t.Context(), other.Path()) }
	if swapped, err := s.ReplaceAnd(swap, func() error { return nil }); !swapped || !errors.Is(err, syscall.EIO) {
		t.Errorf("ReplaceAnd returned %v and %v, want true and EIO", swapped, err)
	}
	if found, err := s.Range(t.Context(), []byte("old"), nil, mvcc.RangeOptions{}); !errors.Is(err, mvcc.ErrClosed) {
		t.Errorf("a read returned %v and %v, want ErrClosed", found, err)
	}
	if index, _ := b.Durable(); index != 5 {
		t.Errorf("the durable index is %d, want 5", index)
	}
}

// A store whose content cannot be completed after the swap, for whatever reason, must not serve this content.
func TestStoreEndsIfItsNewContentIsIncomplete(t *testing.T) {
	s, b := storeWith(t, backend.Config{}, "old", 9)
	_, other := storeWith(t, backend.Config{}, "new", 5)
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	swap := func() error { return b.Replace(t.Context(), other.Path()) }
	if swapped, err := s.ReplaceAnd(swap, func() error { return syscall.EIO }); !swapped || err == nil {
		t.Errorf("ReplaceAnd returned %v and %v, want true and an error", swapped, err)
	}
	if found, err := s.Range(t.Context(), []byte("new"), nil, mvcc.RangeOptions{}); !errors.Is(err, mvcc.ErrClosed) {
		t.Errorf("a read returned %v and %v, want ErrClosed", found, err)
	}
}
