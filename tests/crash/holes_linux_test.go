package crash

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A defragmentation has made holes, and another program takes their space before the copy is complete. On tmpfs, even
// reading a hole through a memory map needs space, and kills the process if there is none.
func TestHolesOnAFullDisk(t *testing.T) {
	const diskBytes, values = 16 << 20, 130
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", diskBytes)); err != nil {
		t.Skipf("the test needs permission to mount a file system: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	virtual.Test(t, func(t *testing.T) {
		cfg, other := backend.Config{Path: filepath.Join(dir, "db")}, filepath.Join(dir, "other")
		db, err := backend.Open(cfg)
		must(t, err)
		large := bytes.Repeat([]byte("v"), 100_000)
		put := func(index uint64) {
			batch := db.Begin()
			batch.Append(key(index), large)
			batch.Commit(index, 1)
		}
		var deletions []backend.Op
		for i := uint64(1); i <= values; i++ {
			put(i)
			deletions = append(deletions, backend.Op{Bucket: schema.Key, Key: key(i), Delete: true})
		}
		must(t, db.Flush(t.Context()))
		_, err = db.Background(t.Context(), deletions[:values-10])
		must(t, err)
		if err := os.WriteFile(other, make([]byte, diskBytes), 0o600); !vfs.IsFull(err) {
			t.Fatalf("the disk is not full: %v", err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err = db.Defrag(ctx, backend.DefragOptions{Progress: func(string, int64, int64) { cancel() }})
		if ctx.Err() == nil {
			t.Fatalf("the copy has not begun: %v", err)
		}
		must(t, db.Close())
		if err := os.WriteFile(other, make([]byte, diskBytes), 0o600); !vfs.IsFull(err) {
			t.Fatalf("the disk is not full: %v", err)
		}

		db, err = backend.Open(cfg)
		must(t, err)
		put(values + 1)
		time.Sleep(time.Second)
		if !vfs.IsFull(db.Err()) {
			t.Errorf("the commit into a hole: %v", db.Err())
		}
		must(t, os.Remove(other))
		must(t, db.Flush(t.Context()))
		view := db.View()
		for i := uint64(values - 9); i <= values+1; i++ {
			if !bytes.Equal(view.Get(key(i)), large) {
				t.Errorf("entry %d is lost", i)
			}
		}
		view.Close()
		must(t, db.Close())
		must(t, checkFiles(cfg.Path))
	})
}
