package snapshot

import (
	"fmt"
	"runtime"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// TestMemoryOfHash checks that a hash does not keep all keys in memory, because members hash files while they serve clients.
func TestMemoryOfHash(t *testing.T) {
	const keys, keyBytes = 20_000, 400
	f := newFixture(t)
	f.update(func(tx *bolt.Tx) error {
		b := bucketOf(tx, schema.Key)
		for i := range keys {
			value, err := (&mvccpb.KeyValue{Key: fmt.Appendf(nil, "%0*d", keyBytes, i)}).MarshalVT()
			if err == nil {
				err = b.Put(revision.Start(int64(i+2)), value)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	path := f.snapshot()
	for name, read := range map[string]func() error{
		"hash":   func() error { _, err := HashKVAt(t.Context(), path, keys, keys/2, FileOptions{}); return err },
		"status": func() error { _, err := Status(t.Context(), path, FileOptions{}); return err },
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		must(t, read())
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > keys*keyBytes/2 {
			t.Errorf("%s: allocated %d bytes for %d keys of %d bytes", name, allocated, keys, keyBytes)
		}
	}
}
