package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
)

// idleStore returns a store of many chunks, whose defragmentation uses two goroutines, because it sees no requests.
func idleStore(t *testing.T) *fixture {
	f := &fixture{t: t, path: filepath.Join(t.TempDir(), "db")}
	var err error
	f.backend, err = backend.Open(backend.Config{Path: f.path, NoSync: true, Pace: pace.New(false)})
	must(t, err)
	f.Store, err = Open(f.backend, Config{})
	must(t, err)
	t.Cleanup(f.close)
	for i := range 600 {
		f.put("k", fmt.Sprintf("value %03d%10000s", i, ""))
	}
	must(t, f.backend.Flush(t.Context()))
	return f
}

// TestIdleDefragmentation cancels a defragmentation after each of its chunks, until one completes.
func TestIdleDefragmentation(t *testing.T) {
	f := idleStore(t)
	want, err := f.HashKV(t.Context(), 0)
	must(t, err)
	for chunks := 1; ; chunks++ {
		ctx, cancel := context.WithCancel(t.Context())
		left := chunks
		_, err = f.backend.Defrag(ctx, backend.DefragOptions{Progress: func(string, int64, int64) {
			if left--; left == 0 {
				cancel()
			}
		}})
		if cancel(); !errors.Is(err, context.Canceled) {
			break
		}
	}
	must(t, err)
	if got, err := f.HashKV(t.Context(), 0); err != nil || got != want {
		t.Errorf("the hash is %+v (%v), want %+v", got, err, want)
	}
}

func TestIdleDefragmentationChecksEveryChunk(t *testing.T) {
	for _, value := range []string{"value 000", "value 300", "value 599"} {
		f := idleStore(t)
		f.edited = true
		data, err := os.ReadFile(f.path)
		must(t, err)
		file, err := os.OpenFile(f.path, os.O_WRONLY, 0)
		must(t, err)
		_, err = file.Write(bytes.ReplaceAll(data, []byte(value), []byte("corrupted")))
		must(t, errors.Join(err, file.Close()))
		if _, err := f.backend.Defrag(t.Context(), backend.DefragOptions{}); !errors.Is(err, backend.ErrCorrupt) {
			t.Errorf("%s is corrupt, but the error is %v", value, err)
		}
	}
}
