package backend

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// putHeartbeats writes 16 MB of large values with small ones between them, and returns the deletions of the latter.
func putHeartbeats(t *testing.T, b *Backend) (ops []Op) {
	for i := 2; i < 3000; i++ {
		if i%3 > 0 {
			put(b, i, strings.Repeat("v", 8000))
			continue
		}
		put(b, i, "alive")
		ops = append(ops, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
	}
	flush(t, b)
	return ops
}

func deleteInChunks(t *testing.T, b *Backend, ops []Op) (chunks int) {
	for ; len(ops) > 0; chunks++ {
		done, err := b.BackgroundPiece(t.Context(), ops)
		must(t, err)
		ops = ops[done:]
	}
	if strings.Contains(dumpNow(t, b), "alive") {
		t.Error("a heartbeat is left")
	}
	return chunks
}

func TestChunksFit(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for name, c := range map[string]struct{ belowQuota, onDisk, growth int64 }{
		"much room":      {1 << 30, 1 << 30, 5 << 20},
		"near the quota": {1 << 20, 1 << 30, 1 << 20},
		"a small disk":   {1 << 30, 1 << 20, 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, Config{NoSync: true, BatchInterval: time.Hour})
			ops := putHeartbeats(t, b)
			before := b.Sizes().File
			closeAndCheck(t, b)
			b = open(t, Config{
				Path: b.Path(), NoSync: true, Quota: func() int64 { return before + c.belowQuota },
				FreeBytes: func(string) (int64, error) { return c.onDisk, nil },
			})
			defer closeAndCheck(t, b)
			deleteInChunks(t, b, ops)
			if growth := b.Sizes().File - before; growth >= c.growth {
				t.Errorf("the file has grown by %d bytes", growth)
			}
		})
	}
}

func TestEmptiedLeavesCostNothing(t *testing.T) {
	b := open(t, Config{NoSync: true})
	defer closeAndCheck(t, b)
	putHeartbeats(t, b)
	var all []Op
	for i := 2; i < 3000; i++ {
		all = append(all, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
	}
	if chunks := deleteInChunks(t, b, all); chunks != 1 {
		t.Errorf("%d chunks, want 1", chunks)
	}
}

// The disk reports free space, but refuses large commits, as it does for a user with a quota.
func TestFailedChunkGetsSmaller(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var tight atomic.Bool
		b := open(t, Config{NoSync: true, commit: func(tx *bolt.Tx) error {
			if stats := tx.Stats(); tight.Load() && stats.GetNodeCount() > 30 {
				return errors.Join(syscall.ENOSPC, tx.Rollback())
			}
			return tx.Commit()
		}})
		defer closeAndCheck(t, b)
		ops := putHeartbeats(t, b)
		tight.Store(true)
		put(b, 3000, "a client's")
		defer time.AfterFunc(time.Hour, b.Abandon).Stop()
		deleteInChunks(t, b, ops)
		if index, _ := b.Durable(); index != 3000 {
			t.Errorf("the file ends at entry %d", index)
		}
	})
}
