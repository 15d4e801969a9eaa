package backend

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestSlowHash checks that bbolt can reuse pages during a slow hash, and that changes made meanwhile do not affect the hash.
//
// The test counts the pages that bbolt must keep. The size of the file would not be a reliable measure: bbolt picks among
// the free pages at random, and extends the file whenever no free range is long enough.
func TestSlowHash(t *testing.T) { virtual.Test(t, testSlowHash) }

func testSlowHash(t *testing.T) {
	var b *Backend
	written := 0
	rewrite := func() {
		for key := range 8 {
			big := make([]byte, 1<<20)
			big[0] = byte(written)
			written++
			e := b.Begin()
			e.Put(schema.Lease, []byte{byte(key)}, big)
			e.Commit(uint64(3000+written), 1)
			flush(t, b)
		}
	}
	copied := false
	b = holed(t, Config{step: func(name, _ string) {
		if name != "hash copy" {
			return
		}
		copied = true
		synctest.Wait() // until the reaper has closed the transactions that the copy has released
		before := b.sizes.last().held
		rewrite()
		rewrite()
		if more := b.sizes.last().held - before; more >= 1<<20 {
			t.Errorf("during the hash, bbolt could not reuse %d more bytes than before it", more)
		}
	}}, 1000)
	defer closeAndCheck(t, b)
	rewrite()
	rewrite()
	want, err := b.Hash(context.Background())
	must(t, err)
	if copied {
		t.Error("the hash was computed from a copy although nothing required it")
	}
	got, err := b.hash(context.Background(), atOnce)
	must(t, err)
	if got != want || !copied {
		t.Errorf("hash %d from a copy (copied: %v), %d from the file", got, copied, want)
	}
}

// atOnce cancels the context immediately, so that the whole hash is computed from a copy.
func atOnce(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	cancel(errUseCopy)
	return ctx, func() {}
}

// filled returns a backend with two megabytes of data, which is more than one chunk of a hash.
func filled(t *testing.T, cfg Config, value string) *Backend {
	b := open(t, cfg)
	for i := range 2000 {
		put(b, i+2, strings.Repeat(value, 1000))
	}
	flush(t, b)
	return b
}

// TestSlowHashWithoutRoom checks that the file itself is hashed if the disk has no room for a copy.
func TestSlowHashWithoutRoom(t *testing.T) {
	asked := false
	b := filled(t, Config{FreeBytes: func(string) (int64, error) { asked = true; return 1 << 20, nil }}, "v")
	defer closeAndCheck(t, b)
	want, err := b.Hash(context.Background())
	must(t, err)
	if got, err := b.hash(context.Background(), atOnce); err != nil || got != want || !asked {
		t.Errorf("the hash is %d, %v; want %d", got, err, want)
	}
}

// TestSlowHashOfReplacedState replaces the state while it is copied for a hash. The result must be
// the hash of the new state.
func TestSlowHashOfReplacedState(t *testing.T) {
	other := filled(t, Config{}, "o")
	want, err := other.Hash(context.Background())
	must(t, err)
	closeAndCheck(t, other)
	file := filepath.Join(t.TempDir(), "other")
	must(t, vfs.OS{}.Rename(other.Path(), file))
	var b *Backend
	replaced := false
	b = filled(t, Config{step: func(name, _ string) {
		if name == "snapshot verify" && !replaced {
			replaced = true
			must(t, b.Replace(context.Background(), file))
		}
	}}, "v")
	defer closeAndCheck(t, b)
	if got, err := b.hash(context.Background(), atOnce); err != nil || got != want || !replaced {
		t.Errorf("the hash is %d, %v; want %d", got, err, want)
	}
}
